"""A command that ends with 0 leaves k3s on the cluster of its plan. One that fails leaves k3s as it was."""
import re

from host_case import BACKUPS, BREAK_SERVICE, DOCTOR, K3S_SETTINGS, HostCase, marked
from hosts import NAMES
from k3s_hosts import K3sHost
from support import blocks
from waiting import eventually

SETUP = f"martletctl setup --yes --backup-to {BACKUPS}"
UID = "k3s kubectl get namespace kube-system --output=jsonpath={.metadata.uid} --request-timeout=20s"
SQLITE = "/var/lib/rancher/k3s/server/db/state.db"
# The index keeps its entries, and now claims another column.
DAMAGE_INDEX = f"""
    sqlite3 {SQLITE} 'CREATE INDEX damaged ON kine (name)' 'PRAGMA writable_schema = ON' \\
        "UPDATE sqlite_master SET sql = 'CREATE INDEX damaged ON kine (lease)' WHERE name = 'damaged'"
"""


class Outcomes(HostCase):
    def test_host_with_an_ssd_through_failures_and_their_remedies(self):
        self.host = host = K3sHost(self, NAMES[0], self.nas)
        host.run("""
            mkdir /mnt/ssd; mount -t tmpfs -o mode=0755 ssd /mnt/ssd
            mkdir /mnt/ssd/rancher; ln -s /mnt/ssd/rancher /var/lib/rancher
            echo ETCD_BACKUP_CHANGES_INTERVAL=1s >>/etc/default/martlet
        """)
        host.install_k3s()
        self.uid, self.objects = host.run(UID), host.objects()
        self.miss_the_data()
        self.fail_at_the_import()
        self.fail_at_the_start()
        self.set_up_on_the_ssd()
        self.lose_the_settings()
        self.move_the_log()
        self.interrupt_a_restore()
        self.command(host, "martletctl leave --yes")
        self.expect_same_cluster()

    def expect_same_cluster(self):
        self.assertLessEqual(self.objects, self.host.objects())
        self.assertEqual(self.host.run(UID), self.uid)

    def expect_nothing_changed(self):
        self.expect_same_cluster()
        self.host.run(f"""
            test ! -e /etc/martlet/unfinished -a ! -e /etc/martlet/host.conf -a ! -e {K3S_SETTINGS}/martlet-tls.yaml
            test "$(systemctl is-enabled martlet || true)" = disabled
        """)

    def obey_doctor(self):
        """Runs the first command that the doctor prints, after which it must find nothing."""
        command = re.findall(r"^ *\$ (.*)", self.refused(self.host, DOCTOR), re.M)[0]
        self.command(self.host, "echo y | " + command)
        self.expect_same_cluster()
        eventually(self.host.run, DOCTOR)

    def miss_the_data(self):
        self.host.run("systemctl stop k3s; mv /mnt/ssd/rancher/k3s /mnt/ssd/unmounted")
        self.assertIn("its data is not in", self.refused(self.host, SETUP))
        self.host.run("mv /mnt/ssd/unmounted /mnt/ssd/rancher/k3s; systemctl start k3s")
        self.expect_nothing_changed()

    def fail_at_the_import(self):
        self.host.run(f"systemctl stop k3s\n{DAMAGE_INDEX}\nsystemctl start k3s")
        [remedy] = re.findall(r"`(sqlite3 \S+ REINDEX)`", self.refused(self.host, SETUP))
        self.expect_nothing_changed()
        self.host.run(f"systemctl stop k3s; {remedy}; systemctl start k3s")

    def fail_at_the_start(self):
        self.host.run(BREAK_SERVICE)
        output = self.refused(self.host, SETUP)
        self.assertIn("CHDIR", output)
        self.assertIn("The host is as it was", output)
        self.expect_nothing_changed()
        self.host.run("rm /etc/systemd/system/martlet.service.d/broken.conf")

    def set_up_on_the_ssd(self):
        self.assertIn(f"k3s gets the cluster {self.uid[:8]}", self.command(self.host, SETUP))
        self.expect_same_cluster()
        self.host.run("""
            test -s /mnt/ssd/martlet-store/member/snap/db
            systemctl show --property RequiresMountsFor martlet | grep /mnt/ssd/martlet-store
        """)
        self.host.run(DOCTOR)

    def lose_the_settings(self):
        self.host.run(f"rm {K3S_SETTINGS}/*; systemctl restart --no-block k3s")
        eventually(self.host.run, "journalctl -u k3s | grep 'Run: martletctl setup'")
        self.host.run(f"! {UID}")
        self.obey_doctor()

    def move_the_log(self):
        [move] = blocks("docs/operating/disks.md", "Give the log a disk of its own")
        self.command(self.host, move)
        self.expect_same_cluster()
        self.host.run(DOCTOR)

    def interrupt_a_restore(self):
        host = self.host
        revision = self.revision(host)
        eventually(host.run, f"martletctl restore --rehearse --to-revision {revision}")
        host.run("k3s kubectl create configmap mistake")
        host.kill_inside(f"martletctl restore --yes --to-revision {revision}", when=marked("restor"))
        host.await_end_of_command()
        self.obey_doctor()
        self.assertNotIn("mistake", host.objects())
        host.run("test ! -e /var/lib/martlet/member/wal; ls /mnt/ssd/martlet-wal/*.wal")

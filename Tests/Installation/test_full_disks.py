"""Other programs fill /run and the kubelet's disk."""
import re

from host_case import DOCTOR, HostCase
from hosts import NAMES
from k3s_hosts import K3sHost
from waiting import eventually

DIRECTORY = "/run/martlet-volatile"
VOLATILE = f"martletctl --endpoints unix://{DIRECTORY}/martlet.sock --command-timeout 60s"
LEASE = "/registry/leases/default/probe"
PROCESSES = "systemctl show --value --property MainPID martlet martlet-volatile k3s"
FILL_RUN = "mount -o remount,size=40m /run; cat /dev/zero >>/run/log.json || true"
# These renewals write several times as much as the store has reserved. The log takes every page that becomes free.
RENEW = f"""
    for round in $(seq 20); do
        printf %500000s $round | {VOLATILE} put {LEASE}
        cat /dev/zero >>/run/log.json || true
    done
"""


class FullDisks(HostCase):
    def test_host_whose_disks_others_fill(self) -> None:
        self.host = K3sHost(self, NAMES[0], self.nas)
        self.host.install_k3s()
        self.command(self.host, "martletctl setup --yes")

        self.fill_run()
        self.empty_the_mount()
        self.run_without_the_mount()
        self.fill_the_kubelets_disk()

    def lease(self) -> str:
        return str(self.host.run(f"{VOLATILE} get --print-value-only {LEASE}")).strip()

    def fill_run(self) -> None:
        host = self.host
        processes = host.run(PROCESSES)
        host.run(FILL_RUN)

        host.run(RENEW)
        host.run(f"{DOCTOR} --timer")
        self.assertIn("systemd cannot reload", self.refused(host, "martletctl setup --yes --leases disk"))
        self.assertEqual(host.run(PROCESSES), processes)

        host.run("rm /run/log.json; systemctl restart martlet-volatile")
        self.assertEqual(self.lease(), "20")

    def empty_the_mount(self) -> None:
        self.command(self.host, "martletctl restore --yes")

        self.assertEqual(self.lease(), "")
        self.host.run(f"mountpoint {DIRECTORY}")

    def run_without_the_mount(self) -> None:
        host = self.host
        host.run(f"""
            systemctl stop martlet-volatile; umount {DIRECTORY}; rmdir {DIRECTORY}
            chmod -x /bin/mount; systemctl start martlet-volatile; chmod +x /bin/mount
            {VOLATILE} put {LEASE} kept
        """)

        # An upgrade restarts the store in this state. A mount would hide its Leases.
        host.run("systemctl restart martlet-volatile")
        self.assertEqual(self.lease(), "kept")

    def fill_the_kubelets_disk(self) -> None:
        host = self.host
        host.run("""
            mount -t tmpfs -o size=20m,mode=0755,X-mount.mkdir card /var/lib/kubelet
            mkdir /var/lib/kubelet/pods; fallocate -l 17M /var/lib/kubelet/pods/log
        """)
        eventually(host.run, DOCTOR)

        host.run("fallocate -l 18800K /var/lib/kubelet/pods/log")
        report = self.refused(host, DOCTOR)
        self.assertIn("free (8 %). Martlet's store and backups take 0 B", report)

        [command] = re.findall(r"^ *\$ (du .*)", report, re.M)
        self.assertIn("19M\t/var/lib/kubelet/pods", host.run(command))

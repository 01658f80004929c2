"""The life of a k3s cluster with `setup`, `invite`, `join`, `restore` and `leave` alone, under writers."""
import time

from host_case import BACKUPS, K3S_SETTINGS, STORE, HostCase, marked
from hosts import NAMES, address
from k3s_hosts import K3sHost
from support import blocks, run
from waiting import eventually

GUIDE = "docs/getting-started/k3s.md"
AS_NOBODY = "setpriv --reuid nobody --regid nogroup --clear-groups"
STATE = f"""
    systemctl show --value --property MainPID martlet martlet-volatile k3s
    stat -c '%n %i' /etc/martlet/* {K3S_SETTINGS}/* /root/martlet-recovery.key
"""


class Walk(HostCase):
    def test_from_sqlite_to_three_hosts_and_back(self) -> None:
        self.first = K3sHost(self, NAMES[0], self.nas)
        # Another user gets the number that martlet has on the first host.
        self.second = K3sHost(self, NAMES[1], self.nas, before_package="adduser --system --group other")
        self.third = K3sHost(self, NAMES[2], self.nas)
        self.hosts = [self.first, self.second, self.third]
        self.given_up: set[str] = set()
        self.set_up()
        self.grow()
        self.replace_one_of_three()
        self.restore_three()
        self.shrink()
        self.restore_on_a_new_machine()
        self.go_back()

    def written(self) -> set[str]:
        return set().union(*[host.acknowledged() for host in self.hosts]) - self.given_up

    def expect_all_writes(self, host: K3sHost) -> None:
        host.await_write()
        written = self.written()
        self.assertEqual(written - host.objects(), set())

    def set_up(self) -> None:
        host = self.first
        self.url, messages = self.listen_for_messages()
        [commands] = blocks(GUIDE, "Set it up")
        [rehearse] = blocks("docs/operating/restore.md", "Rehearse a restore")
        setup = commands.strip().replace("sh install.sh", "martletctl").replace("https://ntfy.example/lab", self.url)
        # The other servers must learn this flag, or they cannot read the Secrets.
        host.install_k3s("--secrets-encryption")
        host.start_writer()
        host.run("echo ETCD_BACKUP_CHANGES_INTERVAL=1s >>/etc/default/martlet")
        self.assertIn("import /var/lib/rancher/k3s/server/db/state.db", self.command(host, setup + " --dry-run"))
        self.assertIn("nothing was changed", self.refused(host, setup))
        host.run(f"test ! -e /etc/martlet; test ! -e {BACKUPS}")

        # After the boot, k3s writes to SQLite again, so the first import is out of date.
        host.kill_inside(setup + " --yes", when="test -d /var/lib/martlet/member")
        host.reboot(self)
        host.await_write()
        output = self.command(host, "echo y | " + setup)
        for text in ["imported", "Leases in memory", "on another disk; a trial restore passed", "its writes arrive"]:
            self.assertIn(text, output)
        self.assertTrue(messages)
        self.expect_all_writes(host)
        for endpoint in ["http://localhost:2379", "https://localhost:2379", "unix:///run/martlet/martlet.sock"]:
            host.run(f"! {AS_NOBODY} martletctl --endpoints {endpoint} --insecure-skip-tls-verify "
                     "--command-timeout 1s get /")
        secrets = f"{AS_NOBODY} grep -rs -e AGE-SECRET -e K3S_TOKEN -e ^token: /etc/martlet /etc/rancher /root || true"
        self.assertEqual(host.run(secrets), "")

        before = host.run(STATE)
        self.assertNotIn("Copy ", self.command(host, "martletctl setup"))
        self.assertIn("the token decrypts its data", self.command(host, rehearse))
        self.assertEqual(host.run(STATE), before)
        [calls] = blocks("docs/operating/monitoring.md", "Be told of trouble")
        self.command(host, calls.strip().replace("https://ntfy.example/lab", self.url)
                     .replace("https://monitor.example", self.url) + " --yes")
        self.command(host, "martletctl doctor --test-message")
        self.assertIn(b"GET /lab/ping/abc", messages)
        self.recovery = (host.home / "martlet-recovery.key").read_text()
        snapshot = min((self.nas / "martlet").glob("*.snapshot.age"))
        run(f"age --decrypt --identity {host.home}/martlet-recovery.key {snapshot} >/dev/null")

    def grow(self) -> None:
        first, second, third = self.hosts
        second.install_k3s()
        own_objects = {name for name in second.objects() if name.startswith("installed-")}
        first.kill_inside("martletctl invite --yes", when=f"test ! -e {K3S_SETTINGS}/martlet-volatile.yaml")
        output = self.command(first, "martletctl invite --yes")
        self.assertIn("restart the pods that watch Leases", output)
        join = output.splitlines()[-1] + " --yes"
        self.assertIn("copy the whole line", self.refused(second, join[:-20]))
        # No member has a route to this address. The code stays unused.
        run(f"ip -n {second.name} address add 10.9.9.9/32 dev eth0")
        self.assertIn("cannot dial", self.refused(second, join + " --address 10.9.9.9"))
        run(f"ip -n {second.name} address delete 10.9.9.9/32 dev eth0")
        second.run("test ! -e /etc/martlet")
        self.expect_voters(first, 1)
        second.kill_inside(join, when="test -e /var/lib/martlet/member/pki/peer.crt")
        self.assertIn("votes as one of 2 members", self.command(second, join))
        self.assertEqual(second.objects() & own_objects, set())
        second.run("test -s /var/lib/rancher/k3s/server.before.*/db/state.db")
        self.assertIn("the token was used", self.refused(third, join))
        third.run("test ! -e /etc/martlet")

        self.command(third, self.invite(first))
        third.install_k3s()
        for host in [second, third]:
            host.start_writer()
        self.expect_voters(third, 3)
        # The codes and the mark of the Leases' store are gone, and each server has its record.
        eventually(lambda: self.assertEqual(
            [key.rpartition("/")[0] for key in first.run(f"{STORE} get --prefix --keys-only /martlet/").split()],
            ["/martlet/servers"] * 3))
        for host in self.hosts:
            host.run(f"""
                test ! -e /run/martlet-once.env
                test -z "$(grep -rE '^ETCD_(JOIN|CLUSTER_INIT)' /etc/martlet /etc/default)"
                test -z "$(grep -rE 'leader-elect=|volatile' {K3S_SETTINGS})"
                grep -q leader-elect-renew-deadline=40s {K3S_SETTINGS}/martlet-elections.yaml
                grep -q {self.url} /etc/martlet/host.conf
            """)
            self.assertEqual((host.home / "martlet-recovery.key").read_text(), self.recovery)

        # The second host's user must read the first one's backups to go on with them.
        self.assertNotEqual(first.run("id -u martlet"), second.run("id -u martlet"))
        second.run(f"setpriv --reuid martlet --regid martlet --init-groups cat {BACKUPS}/*.age >/dev/null")
        first.reboot(self)
        self.expect_all_writes(first)

    def replace_one_of_three(self) -> None:
        self.third.wipe()
        self.command(self.third, self.invite(self.second, "--replace store-2"))
        self.third.install_k3s()
        self.third.start_writer()
        self.expect_voters(self.first, 3)
        self.expect_all_writes(self.third)

    def await_backup(self, host: K3sHost) -> None:
        host.run(f"{STORE} put /moment now")
        eventually(host.run, f"martletctl restore --rehearse --to-revision {self.revision(host)}")

    def restore_three(self) -> None:
        first, second, third = self.hosts
        kept = self.written()
        # A write has the time of its incremental file, and the moment includes its whole second.
        self.await_backup(first)
        seconds = int(time.time())
        moment = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))
        eventually(lambda: self.assertGreater(time.time(), seconds + 1))
        first.run("k3s kubectl create configmap mistake")
        # As after a rotation of k3s' keys that the restore undoes.
        for host in self.hosts:
            host.run("echo rotated | tee -a /var/lib/rancher/k3s/server/cred/ipsec.psk")
        self.await_backup(first)
        restore = f"martletctl restore --to-time {moment} --yes"
        advice = self.refused(second, restore)
        self.assertIn("store-0", advice)
        self.assertIn("store-2", advice)
        [stop] = [line for line in advice.splitlines() if "systemctl" in line]
        for host in [first, third]:
            self.command(host, stop)
        second.kill_inside(restore, when=marked("restored"))
        self.given_up = self.written() - kept
        self.command(second, restore)
        for host in [first, third]:
            self.command(host, self.invite(second) + " --yes")
        self.expect_voters(first, 3)
        self.assertNotIn("mistake", first.objects())
        for host in self.hosts:
            host.run("systemctl is-enabled martlet k3s")
        self.expect_all_writes(third)

    def shrink(self) -> None:
        first, second, third = self.hosts
        third.kill_inside("martletctl leave --yes", when="! systemctl --quiet is-active martlet")
        self.command(third, "martletctl leave --yes")
        self.assertEqual(third.run("systemctl is-enabled martlet k3s || true").split(), ["disabled"] * 2)
        self.expect_voters(first, 2)

        # One of two is no majority. A host with old data and a disabled k3s takes the lost one's place.
        second.wipe()
        self.assertIn("no majority", self.refused(first, "martletctl invite --yes"))
        self.command(third, self.invite(first, "--replace store-1"))
        self.expect_voters(first, 2)
        self.expect_all_writes(third)
        [leave] = blocks("docs/operating/uninstall.md", "")
        self.command(third, "echo y | " + leave)

    def restore_on_a_new_machine(self) -> None:
        first, second, _ = self.hosts
        first.run("systemctl stop writer")
        self.await_backup(first)
        first.power_off()
        second.install_k3s()
        (second.home / "copy.key").write_text(self.recovery)
        [restore] = blocks("docs/operating/restore.md", "Restore on a new machine")
        restore = restore.strip().replace("sh install.sh", "martletctl").replace("martlet-recovery.key", "copy.key")
        # The location has the history from before the first restore too, so --yes does not suffice.
        self.assertIn("several histories", self.refused(second, restore + " --yes"))
        self.command(second, f"echo y | {restore} --end-history")
        second.start_writer()
        self.expect_all_writes(second)
        second.run(f"grep -q {self.url} /etc/martlet/host.conf")

    def go_back(self) -> None:
        host = self.second
        [leave] = blocks(GUIDE, "Go back to SQLite")
        self.assertIn("Leases in memory", self.command(host, "martletctl setup --address localhost --yes"))
        highest = self.revision(host, "martletctl --endpoints unix:///run/martlet-volatile/martlet.sock")
        host.kill_inside(leave.strip() + " --yes", when="! systemctl --quiet is-active martlet")
        host.reboot(self)
        host.await_write()
        self.assertIn("runs on SQLite", self.command(host, "echo y | " + leave))
        self.expect_all_writes(host)
        self.assertGreater(int(host.run("sqlite3 /var/lib/rancher/k3s/server/db/state.db 'SELECT max(id) FROM kine'")),
                           highest)
        self.assertEqual(host.run(f"ls {K3S_SETTINGS}; systemctl is-enabled martlet || true").split(),
                         ["martlet-shared.yaml", "disabled"])
        self.assertIn("has no store", self.refused(host, "martletctl doctor"))
        self.assertIn("k3s-elsewhere", self.command(host, "systemctl start martlet; martletctl doctor"))


class OneHost(HostCase):
    def test_adoption_reinstall_and_new_address(self) -> None:
        host = K3sHost(self, NAMES[0], self.nas)
        [connect] = blocks("docs/reference/by-hand.md", "With TLS on loopback")
        host.run(connect + "echo ETCD_BACKUP_CHANGES_INTERVAL=1s >>/etc/default/martlet")
        host.install_k3s()
        adopted = host.objects()
        host.run(f"echo 'datastore-endpoint: postgres://old' >{K3S_SETTINGS}/old.yaml")
        refusal = self.refused(host, "martletctl setup --yes")
        self.assertIn("old.yaml sets datastore-endpoint", refusal)
        host.run(f"test -s {refusal.split()[-1].partition('#')[0]}")
        host.run(f"rm {K3S_SETTINGS}/old.yaml")
        self.assertIn("Mount the backups' disk", self.refused(host, "martletctl setup --backup-to /mnt/usb/martlet"))
        # The manual has its reader export this variable, and `setup` has a flag --key of its own.
        setup = "echo y | ETCDCTL_KEY=/var/lib/martlet/pki/client.key martletctl setup"
        self.assertIn("are lost if it fails", self.command(host, setup))
        host.run("! grep -E '^ETCD_(CLUSTER_INIT|LISTEN)' /etc/default/martlet")
        self.assertLessEqual(adopted, host.objects())
        key = host.run("grep AGE-SECRET martlet-recovery.key")

        host.uninstall_k3s()
        host.install_k3s()
        self.assertIn("--afresh", self.refused(host, "martletctl setup --yes"))
        self.command(host, "printf 'y\\ny\\n' | martletctl setup")
        self.assertEqual({name for name in adopted & host.objects() if name.startswith("installed-")}, set())
        host.run("test -s /var/lib/martlet.before.*/member/snap/db")
        self.assertEqual(host.run("grep AGE-SECRET martlet-recovery.key"), key)

        host.uninstall_k3s()
        self.assertIn("once you install it", self.command(host, "martletctl setup --afresh --yes"))
        host.install_k3s()
        host.run("grep -q \"^# k3s-token: $(sed 's/.*::server://' /var/lib/rancher/k3s/server/token)$\" "
                 "martlet-recovery.key")

        self.invite(host)
        host.run("systemctl disable --now k3s")
        moved = address(host.name).replace(".0.1", ".0.2")
        run(f"ip -n {host.name} address flush dev eth0; ip -n {host.name} address add {moved}/24 dev eth0")
        self.command(host, "martletctl setup --yes")
        self.assertIn(f"https://{moved}:2380", host.run(f"{STORE} member list"))

        host.run("systemctl stop martlet; mv /var/lib/martlet /var/lib/unmounted; systemctl start --no-block martlet")
        eventually(host.run, "journalctl -u martlet | grep 'without one .martletctl restore'")
        host.run("systemctl stop martlet")
        self.assertIn("has lost its data", self.refused(host, "martletctl setup --yes"))
        self.assertIn("journalctl -u martlet", self.refused(host, "martletctl doctor"))

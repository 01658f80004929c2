"""k3s moves from its embedded etcd to Martlet and back, under writers."""
import json
import os
import re

from host_case import BACKUPS, BREAK_SERVICE, DOCTOR, K3S_SETTINGS, STORE, HostCase, is_long, marked
from hosts import NAMES, address
from k3s_hosts import REAL_K3S, UID, K3sHost
from support import blocks, run
from waiting import eventually

MOVES = "docs/reference/k3s-migration-by-hand.md"
SERVER = "/var/lib/rancher/k3s/server"
SETUP = f"martletctl setup --yes --backup-to {BACKUPS}"
LEAVE = "martletctl leave --yes"
KEYS = f"{SERVER}/tls/etcd"
ETCD = (f"martletctl --endpoints https://127.0.0.1:2379 --cacert {KEYS}/server-ca.crt --cert {KEYS}/client.crt "
        f"--key {KEYS}/client.key")
VOLATILE = "martletctl --endpoints unix:///run/martlet-volatile/martlet.sock"
FINALIZERS = "k3s kubectl get nodes '--output=jsonpath={.items[*].metadata.finalizers}'"
STOPPED = "! systemctl --quiet is-active k3s"


class EmbeddedEtcd(HostCase):
    def start_servers(self, count: int) -> list[K3sHost]:
        self.hosts = [K3sHost(self, name, self.nas) for name in NAMES[:count]]
        for host in self.hosts:
            host.run("echo ETCD_BACKUP_CHANGES_INTERVAL=1s >>/etc/default/martlet")
            role = "--cluster-init" if host is self.hosts[0] else f"--server https://{address(NAMES[0])}:6443"
            host.install_k3s(role + " --etcd-snapshot-retention 3", "K3S_TOKEN=secret")
            if REAL_K3S:
                # Without an agent, it has no Node. k3s expects a Node to have labels.
                metadata = {"name": host.name, "labels": {"kubernetes.io/hostname": host.name}}
                node = {"apiVersion": "v1", "kind": "Node", "metadata": metadata}
                host.run(f"echo '{json.dumps(node)}' | k3s kubectl create -f -")
        first = self.hosts[0]
        self.uid = first.run(UID)
        eventually(lambda: self.assertIn("managed-etcd", first.run(FINALIZERS)))
        for host in self.hosts:
            host.start_writer()
        return self.hosts

    def expect_all_writes(self, host: K3sHost) -> None:
        host.await_write()
        written = set().union(*[each.acknowledged() for each in self.hosts])
        self.assertEqual(written - host.objects(), set())
        self.assertEqual(host.run(UID), self.uid)

    def expect_on_store(self, host: K3sHost) -> None:
        self.expect_all_writes(host)
        host.run(f"test ! -e {SERVER}/db/etcd/member")
        finalizers = host.run(FINALIZERS)
        self.assertNotIn("managed-etcd", finalizers)
        self.assertIn("wrangler.cattle.io/node", finalizers)

    def expect_on_etcd(self, host: K3sHost, members: int) -> None:
        self.expect_all_writes(host)
        self.assertEqual(len(host.run(f"{ETCD} member list").splitlines()), members)
        host.run(f"test ! -e {K3S_SETTINGS}/martlet-tls.yaml; ! systemctl is-enabled martlet")

    def finish(self, host: K3sHost) -> None:
        """Runs the command that the doctor names."""
        host.await_end_of_command()
        self.command(host, re.findall(r"^ *\$ (.*)", self.refused(host, DOCTOR), re.M)[0] + " --yes")

    def show_pauses(self) -> None:
        """The names of the writes have the times at which they began."""
        times = sorted(int(name.split("-")[-1]) / 1e9 for host in self.hosts for name in host.acknowledged())
        pauses = [f"{later - time:.1f}" for time, later in zip(times, times[1:], strict=False) if later - time > 4]
        if REAL_K3S or os.environ.get("SHOW"):
            print(f"\n{len(times)} writes; seconds without one: {', '.join(pauses)}", flush=True)

    def test_one_server_in_and_out(self) -> None:
        [host] = self.start_servers(1)
        host.run(BREAK_SERVICE)
        self.assertIn("The host is as it was", self.refused(host, SETUP))
        self.expect_on_etcd(host, 1)
        host.run("rm /etc/systemd/system/martlet.service.d/broken.conf")

        before = self.revision(host, ETCD)
        output = self.command(host, SETUP)
        for text in [f"k3s gets the cluster {self.uid[:8]}", "including those to S3", "Leases in memory"]:
            self.assertIn(text, output)
        self.expect_on_store(host)
        self.assertGreater(self.revision(host), before)

        host.run(f"rm {K3S_SETTINGS}/*; systemctl restart --no-block k3s")
        eventually(host.run, "journalctl -u k3s | grep 'etcd/config: is a directory'")
        host.run("journalctl -u k3s | grep 'Run: martletctl setup'")
        self.finish(host)

        highest = self.revision(host, VOLATILE)
        self.assertIn("runs on its embedded etcd", self.command(host, LEAVE))
        self.expect_on_etcd(host, 1)
        self.assertGreater(self.revision(host, ETCD), highest)
        self.assertIn("only server", self.command(host, LEAVE))
        self.show_pauses()
        self.import_by_hand(host)

    def import_by_hand(self, host: K3sHost) -> None:
        """After a kill, etcd's last writes are only in its log."""
        host.run(f"""
            systemctl stop writer
            install -D <(printf '[Service]\\nRestart=no\\n') /run/systemd/system/k3s.service.d/test.conf
            systemctl daemon-reload
            processes=$(cat /sys/fs/cgroup/{{,*/}}system.slice/k3s.service/cgroup.procs 2>/dev/null || true)
            {ETCD} put /last write; kill -KILL $processes
            # The unit stops being active with its main process, while a dying etcd still holds its lock.
            for process in $processes; do tail --pid $process --sleep-interval 0.1 --follow /dev/null; done
        """)
        eventually(host.run, STOPPED)
        restore, _ = blocks(MOVES, "From embedded etcd by hand")
        self.assertNotIn("may lack", self.command(host, restore))
        host.run("sed -i /^ETCD_BACKUP/d /etc/default/martlet; systemctl start martlet")
        self.assertEqual(host.run(f"{STORE} get /last --print-value-only"), "write")

    @is_long
    def test_copy_dead_server_and_damaged_log(self) -> None:
        first, second = self.start_servers(2)
        copy = K3sHost(self, NAMES[2], self.nas)
        for host in [first, copy]:
            host.power_off()
        run(f"cd {first.root}; cp -a --parents etc/systemd/system/k3s.service* var/lib/rancher {copy.root}")
        copy.boot(self, "Basic System")
        self.assertIn("start the original", self.refused(copy, LEAVE))
        first.boot(self, "Basic System")
        first.await_write()
        self.assertIn("is a copy", self.command(copy, LEAVE))
        self.assertIn("has left k3s' etcd", self.refused(copy, DOCTOR))
        self.expect_on_etcd(first, 2)

        second.power_off()
        [reset] = re.findall(r"^ +(systemctl stop k3s; .*)", self.refused(first, SETUP), re.M)
        self.command(first, reset)
        self.expect_on_etcd(first, 1)

        snapshot = f"{SERVER}/db/snapshots/etcd-snapshot-1"
        first.run(f"""
            systemctl stop writer; mkdir -p {SERVER}/db/snapshots; {ETCD} snapshot save {snapshot}; systemctl stop k3s
            printf damage | dd of=$(ls {SERVER}/db/etcd/member/wal/*.wal) bs=1 seek=200 conv=notrunc
        """)
        self.assertIn("#if-etcd-is-in-trouble", self.refused(first, SETUP))
        reset, move = re.findall(r"^  (systemctl .*)", self.refused(first, f"martletctl restore {snapshot}"), re.M)
        self.command(first, reset)
        self.command(first, move + " --yes")
        first.start_writer()
        self.expect_on_store(first)

    @is_long
    def test_one_server_with_kills(self) -> None:
        [host] = self.start_servers(1)
        host.kill_inside(SETUP, when="test -d /var/lib/martlet/member")
        host.reboot(self)
        host.await_write()
        host.kill_inside(SETUP, when=f"test ! -e {SERVER}/db/etcd/member")
        host.reboot(self)
        self.finish(host)
        self.expect_on_store(host)
        host.kill_inside(LEAVE, when=f"test -e {SERVER}/db/etcd/member")
        host.reboot(self)
        self.finish(host)
        self.expect_on_etcd(host, 1)

        self.command(host, SETUP)
        highest = self.revision(host, VOLATILE)
        host.kill_inside(LEAVE + " --to sqlite", when=marked("returning"))
        self.finish(host)
        host.reboot(self)
        self.expect_all_writes(host)
        self.assertGreater(int(host.run(f"sqlite3 {SERVER}/db/state.db 'SELECT max(id) FROM kine'")), highest)
        host.run(f"test ! -e {SERVER}/db/etcd/member")

    @is_long
    def test_three_servers_in_and_out(self) -> None:
        first, second, third = self.start_servers(3)
        self.assertIn("cannot", self.refused(first, "martletctl setup --backup-to /proc/martlet"))
        listed = re.findall(r"^  (\S+)# martletctl (\w+)", self.refused(first, SETUP), re.M)
        self.assertEqual(listed, [(third.name, "leave"), (second.name, "leave"), (first.name, "setup"),
                                  (first.name, "invite"), (first.name, "invite")])
        first.run(f"test ! -e /etc/martlet -a ! -e {BACKUPS}")
        [leader] = [line.split(",")[0] for line in first.run(f"{ETCD} member list").splitlines() if third.name in line]
        for host in self.hosts:
            host.run(f"{ETCD} move-leader {leader} || true")
        for host in [third, second]:
            self.command(host, LEAVE)
            host.run(f"martletctl snapshot status {SERVER}/etcd-before-leave.snapshot; ! systemctl is-enabled k3s")
        before = self.revision(first, ETCD)
        self.assertNotIn("Leases in memory", self.command(first, SETUP))
        self.assertGreater(self.revision(first), before)
        process = first.run("systemctl show --property MainPID k3s")
        for host in [second, third]:
            self.command(host, self.invite(first) + " --yes")
        self.assertEqual(first.run("systemctl show --property MainPID k3s"), process)
        self.expect_voters(first, 3)
        for host in self.hosts:
            self.expect_on_store(host)
        self.show_pauses()

        for host in [third, second]:
            self.assertIn("systemctl enable --now k3s", self.command(host, LEAVE))
        before = self.revision(first)
        self.command(first, LEAVE)
        self.assertGreaterEqual(self.revision(first, ETCD), before)
        for count, host in enumerate([second, third], start=2):
            self.command(host, "systemctl enable --now k3s")
            self.expect_on_etcd(host, count)
        self.show_pauses()

    @is_long
    def test_three_servers_with_kills(self) -> None:
        first, second, third = self.start_servers(3)
        # Started again after its removal, the founder would found another cluster.
        first.kill_inside(LEAVE, when=f"test -e {SERVER}/db/etcd/tombstone || {STOPPED}")
        self.finish(first)
        first.run(f"test ! -e {SERVER}/db/etcd/member; {STOPPED}")
        # After this reboot, the other member has no majority.
        third.kill_inside(LEAVE, when="test ! -e /etc/systemd/system/multi-user.target.wants/k3s.service")
        third.reboot(self)
        self.finish(third)
        self.expect_on_etcd(second, 1)
        second.kill_inside(SETUP, when=f"test ! -e {SERVER}/db/etcd/member")
        self.finish(second)
        second.run(f"test ! -e {K3S_SETTINGS}/martlet-volatile.yaml")
        for host in [first, third]:
            host.kill_inside(self.invite(second) + " --yes", when=marked("joined"))
            self.finish(host)
            self.expect_on_store(host)

        for host in [second, third]:
            host.kill_inside(LEAVE, when=marked("leaving"))
            self.finish(host)
        first.kill_inside(LEAVE, when="! systemctl --quiet is-active martlet")
        self.finish(first)
        for count, host in enumerate([second, third], start=2):
            self.command(host, "systemctl enable --now k3s")
            self.expect_on_etcd(host, count)

"""The page on two servers. With a real k3s, each machine loses power three times, and the test prints the pauses."""
import contextlib
import json
import shlex
import ssl
import threading
import time
import urllib.request
from collections.abc import Iterator

import yaml

from containers import Container
from host_case import BACKUPS, STORE, HostCase
from hosts import NAMES, address
from k3s_hosts import REAL_K3S, K3sHost
from support import blocks, run
from waiting import eventually

K3S_PROCESS = "systemctl show --value --property InvocationID k3s"
STALL_SECONDS = 25


class TwoServers(HostCase):
    def test_failovers_and_restore(self) -> None:
        self.servers = [K3sHost(self, name, self.nas, options=self.store_disk(name)) for name in NAMES[:2]]
        self.set_up()
        self.recreate_third()
        if REAL_K3S:
            self.stall_each()
        for _ in range(3 if REAL_K3S else 1):
            self.lose_third()
            for server in self.servers:
                self.lose(server)
        self.restore_from_third()

    def store_disk(self, name: str) -> str:
        """A disk that can stall, for the tests with a real k3s."""
        if not REAL_K3S:
            return ""
        disk = self.folder / f"{name}-disk"
        run(f"truncate -s 1G {disk}.image; mkfs.ext4 -q {disk}.image; mkdir {disk}; mount -o loop {disk}.image {disk}")
        run(f"rmdir {disk}/lost+found")
        self.addCleanup(run, f"umount --lazy {disk}")
        return f"--bind {disk}:/var/lib/martlet"

    def set_up(self) -> None:
        first, second = self.servers
        [invite] = blocks("docs/operating/two-servers.md", "Add the third vote")
        [compose] = blocks("docs/operating/two-servers.md", "In a container")
        first.run("echo ETCD_BACKUP_CHANGES_INTERVAL=1s >>/etc/default/martlet")
        self.command(first, f"martletctl setup --yes --backup-to {BACKUPS}")
        first.install_k3s()
        self.assertIn("needs two servers", self.refused(first, invite.strip()))
        self.command(second, self.invite(first) + " --yes")
        second.install_k3s()
        self.assertIn(invite.strip(), self.refused(first, "martletctl doctor"))

        printed = shlex.split(self.command(first, invite).splitlines()[-1])
        service = yaml.safe_load(compose.replace("CODE", printed[-1]))["services"]["martlet"]
        options = ["--name", service["container_name"], "--restart", service["restart"], "--user", service["user"],
                   "--volume", *service["volumes"], "--publish", *service["ports"],
                   "--ulimit", f"memlock={service['ulimits']['memlock']}"]
        self.assertEqual(printed, ["docker", "run", "--detach", *options, service["image"], *service["command"]])
        self.docker_run = printed
        self.words = [word.replace("ADDRESS", address(NAMES[2])) for word in service["command"]]
        self.third = Container(self, NAMES[2], service["image"], service["user"])
        self.third.volume.chmod(0o755)
        self.third.start(self.words)
        eventually(lambda: self.assertIn(f"chown -R {service['user']} ", self.third.log.read_text()))
        self.third.power_off()
        self.third.volume.chmod(0o1777)

        self.third.start(self.words)
        self.third.await_line("votes from now on")
        for server in self.servers:
            server.start_writer()
        self.await_health()
        doctor = ["martletctl", "doctor", "--ignore", "slow-disk,frequent-elections"]
        self.assertIn("3 of 3 members", eventually(self.third.execute, doctor))

    def recreate_third(self) -> None:
        """The page repeats the command that `invite` printed, and a new container on the old volume needs no code."""
        [commands] = blocks("docs/operating/two-servers.md", "Recreate the container")
        remove, create = [shlex.split(line) for line in commands.replace("\\\n", "").splitlines()]
        name = self.docker_run[self.docker_run.index("--name") + 1]
        self.assertEqual(remove, ["docker", "rm", "--force", name])
        self.assertEqual(create, [*self.docker_run[:-1], "CODE"])

        self.third.power_off()
        self.third.start(self.words[:self.words.index("--join")])
        self.await_health()

    def await_health(self) -> None:
        for server in self.servers:
            report = eventually(server.run, "martletctl doctor --ignore slow-disk,frequent-elections")
            self.assertIn("3 of 3 members", report)

    def cut(self, name: str, is_cut: bool) -> None:
        """A machine without power does not even refuse connections."""
        run(f"ip link set {name} {'down' if is_cut else 'up'}")

    @contextlib.contextmanager
    def surviving(self, server: K3sHost, event: str) -> Iterator[None]:
        """The server's k3s keeps running, loses no write, and has backups again afterwards."""
        process = server.run(K3S_PROCESS)
        with self.measuring(server, event):
            yield
            server.await_write()
        written = set().union(*[each.acknowledged() for each in self.servers])
        self.assertEqual(written - server.objects(), set())
        server.run(f"{STORE} put /moment now")
        eventually(server.run, f"martletctl restore --rehearse --to-revision {self.revision(server)}")
        self.assertEqual(server.run(K3S_PROCESS), process)

    @contextlib.contextmanager
    def measuring(self, server: K3sHost, event: str) -> Iterator[None]:
        """Prints the longest time without a write through a real k3s, and the time until a controller acts."""
        if not REAL_K3S:
            yield
            return
        keys = server.root / "var/lib/rancher/k3s/server/tls"
        context = ssl.create_default_context(cafile=keys / "server-ca.crt")
        context.load_cert_chain(keys / "client-admin.crt", keys / "client-admin.key")
        times, has_ended = [time.monotonic()], threading.Event()

        def write() -> None:
            request = urllib.request.Request(
                f"https://{address(server.name)}:6443/api/v1/namespaces/kube-public/configmaps",
                json.dumps({"metadata": {"generateName": "probe-"}}).encode(), {"Content-Type": "application/json"})
            while not has_ended.wait(0.2):
                with contextlib.suppress(OSError), urllib.request.urlopen(request, timeout=30, context=context):
                    times.append(time.monotonic())

        thread = threading.Thread(target=write, daemon=True)
        thread.start()
        try:
            yield
            namespace = f"after-{time.time_ns()}"
            eventually(server.run, f"k3s kubectl create namespace {namespace}")
            server.run(f"until k3s kubectl get serviceaccount default --namespace {namespace}; do sleep 1; done")
        finally:
            has_ended.set()
            thread.join()
        times.append(time.monotonic())
        pause = max(later - earlier for earlier, later in zip(times, times[1:], strict=False))
        print(f"\nMEASURED {event}: the API of {server.name} pauses for {pause:.1f} s; a controller has acted after "
              f"{times[-1] - times[0]:.0f} s", flush=True)

    def leads(self, server: K3sHost) -> bool:
        status = json.loads(server.run(f"{STORE} endpoint status -w json"))[0]["Status"]
        return bool(status["leader"] == status["header"]["member_id"])

    def stall_each(self) -> None:
        for server in self.servers:
            with self.surviving(server, f"its own disk stalls for {STALL_SECONDS} s"):
                disk = self.folder / f"{server.name}-disk"
                run(f"fsfreeze --freeze {disk}; sleep {STALL_SECONDS}; fsfreeze --unfreeze {disk}")

    def lose_third(self) -> None:
        with self.surviving(self.servers[0], "the third machine loses power"):
            self.cut(self.third.name, True)
            self.third.power_off()
        self.assertIn("docker restart martlet", self.refused(self.servers[0], "martletctl doctor"))
        self.cut(self.third.name, False)
        self.third.start(self.words)
        self.await_health()

    def lose(self, server: K3sHost) -> None:
        [other] = [each for each in self.servers if each is not server]
        with self.surviving(other, f"the {'leading' if self.leads(server) else 'following'} server loses power"):
            self.cut(server.name, True)
            server.power_off()
        self.assertTrue(self.leads(other))
        self.cut(server.name, False)
        server.reboot(self)
        server.await_write()
        self.await_health()

    def restore_from_third(self) -> None:
        first, second = self.servers
        [restore] = blocks("docs/operating/restore.md", "Restore from the third member")
        recovery = (first.home / "martlet-recovery.key").read_text()
        written = first.acknowledged() | second.acknowledged()
        for _ in range(2):
            first.await_write()
        first.power_off()
        second.power_off()
        self.third.power_off()
        run(f"rm -r {self.nas}/martlet")
        new = K3sHost(self, "store-3", self.nas)
        run(f"cp -r {self.third.volume} {new.home}/third")
        (new.home / "martlet-recovery.key").write_text(recovery)
        self.assertIn("invite --store-only", self.command(new, restore.strip() + " --yes"))
        new.install_k3s()
        self.assertEqual(written - new.objects(), set())

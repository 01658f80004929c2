"""Stores on loop devices, and real control planes on them, for bench-kubernetes and bench-stalls."""
import contextlib
import http.client
import json
import os
import random
import re
import signal
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from server_process import Failure, ServerProcess, url_flags

ROOT = Path(__file__).resolve().parents[1]
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
STOP_SECONDS = 30


def run(*command: object) -> str:
    words = [str(word) for word in command]
    done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode != 0:
        raise Failure(f"{' '.join(words)} failed:\n{done.stderr}")
    return done.stdout


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def isolate() -> None:
    """Downloads Kubernetes, and starts the script again in namespaces that end with it."""
    if os.environ.get("MARTLET_BENCH_ISOLATED") != "1":
        run(ROOT / "scripts/kubernetes", "--prepare")
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("ETCD", "KINE"))}
        environment |= {"MARTLET_BENCH_ISOLATED": "1", "NO_PROXY": "*"}
        isolated = ["unshare", "--net", "--pid", "--mount-proc", "--fork", "--kill-child=TERM"]
        os.execvpe("unshare", [*isolated, sys.executable, *sys.argv], environment)

    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    run("ip", "link", "set", "lo", "up")
    run("mount", "-t", "tmpfs", "none", "/run")


def launch(command: list[str], log: Path, folder: Path) -> ServerProcess:
    """Ctrl-C does not reach the process, so the cleanup stops each in its turn."""
    return ServerProcess(command, log, cwd=folder, start_new_session=True)


class Disk:
    """ext4 on a loop device, whose counters include the journal's writes."""

    def __init__(self, folder: Path, cleanup: contextlib.ExitStack) -> None:
        self.folder = folder
        folder.mkdir()
        run("mkfs.ext4", "-q", "-b", 4096, "-E", "lazy_itable_init=0,lazy_journal_init=0", f"{folder}.image", "4G")
        run("mount", "-o", "loop", self.attach(Path(f"{folder}.image"), cleanup), folder)
        cleanup.callback(run, "umount", "--lazy", folder)
        self.name = Path(run("findmnt", "-no", "SOURCE", folder).strip()).name

    def attach(self, image: Path, cleanup: contextlib.ExitStack) -> Path:
        """Returns the file for the loop device."""
        return image

    def written_bytes(self) -> int:
        run("sync", "--file-system", self.folder)
        device = self.folder.stat().st_dev
        return 512 * int(Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()[6])

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        run("fsfreeze", "--freeze", self.folder)
        try:
            yield
        finally:
            run("fsfreeze", "--unfreeze", self.folder)


class Store:
    """The members of one store. They use the ports from `port` to `port` + 5."""

    def __init__(self, name: str, program: Path, count: int, port: int, tls: Path | None, martletctl: Path,
                 folder: Path, cleanup: contextlib.ExitStack) -> None:
        self.name, self.program, self.count, self.tls, self.martletctl = name, program, count, tls, martletctl
        urls = [f"{'https' if tls else 'http'}://127.0.0.1:{port + offset}" for offset in range(2 * count)]
        self.clients, self.peers = urls[::2], urls[1::2]
        self.disks = [self.create_disk(folder / f"{name}-{count}-member-{index}", cleanup) for index in range(count)]
        self.members: list[ServerProcess] = []
        # These override the other flags.
        self.more_flags: list[str] = []
        cleanup.callback(self.stop)

    def create_disk(self, folder: Path, cleanup: contextlib.ExitStack) -> Disk:
        return Disk(folder, cleanup)

    def flags(self, index: int) -> list[str]:
        client, peer, tls = self.clients[index], self.peers[index], self.tls
        if self.name == "kine":
            # k3s leaves the database and its options to kine's defaults.
            flags = [f"--listen-address={re.sub('^https?://', '', client)}", "--metrics-bind-address=0"]
            if tls:
                flags += [f"--server-cert-file={tls}/server.crt", f"--server-key-file={tls}/server.key"]
            return flags
        # etcd 3.6 dropped the prefix of this flag.
        prefix = "" if "--watch-progress-notify-interval" in self.help() else "experimental-"
        flags = [f"--name=m{index}", "--data-dir=data", f"--{prefix}watch-progress-notify-interval=5s",
                 *url_flags(client, peer),
                 "--initial-cluster=" + ",".join(f"m{other}={url}" for other, url in enumerate(self.peers))]
        for side, file in [("", "server"), ("peer-", "peer")] if tls else []:
            flags += [f"--{side}cert-file={tls}/{file}.crt", f"--{side}key-file={tls}/{file}.key",
                      f"--{side}trusted-ca-file={tls}/ca.crt", f"--{side}client-cert-auth"]
        return flags

    def help(self) -> str:
        done = subprocess.run([self.program, "--help"], capture_output=True, text=True)
        return done.stdout + done.stderr

    def start(self, prefix: list[str]) -> None:
        self.members = [
            launch([*prefix, str(self.program), *self.flags(index), *self.more_flags],
                   disk.folder.with_suffix(".log"), disk.folder)
            for index, disk in enumerate(self.disks)]
        wait_until(self.revision, self.members)

    def stop(self) -> None:
        for member in self.members:
            member.stop(STOP_SECONDS)

    def client_flags(self, index: int) -> list[str]:
        tls = self.tls
        flags = [f"--cacert={tls}/ca.crt", f"--cert={tls}/client.crt", f"--key={tls}/client.key"] if tls else []
        return ["--endpoints", self.clients[index], *flags]

    def revision(self) -> int:
        answer = run(self.martletctl, *self.client_flags(0), "get", "/registry/health", "-w", "json")
        return int(json.loads(answer)["header"]["revision"])

    def cpu_seconds(self) -> float:
        return sum(member.cpu_seconds() for member in self.members)

    def resident_bytes(self) -> int:
        """Shared code counts for each member, as it does when each has a machine of its own."""
        return sum(member.resident_bytes() for member in self.members)

    def written_bytes(self) -> int:
        return sum(disk.written_bytes() for disk in self.disks)


def settle(stores: list[Store], seconds: int) -> None:
    """Waits for the controllers, and keeps the writes of their start out of the idle period.

    Martlet may commit those writes minutes later, and a snapshot makes it commit them now.
    """
    time.sleep(seconds)
    with tempfile.TemporaryDirectory() as folder:
        for store in stores:
            for index in range(store.count) if store.name != "kine" else []:
                run(store.martletctl, *store.client_flags(index), "snapshot", "save", f"{folder}/snapshot")
    os.sync()


def wait_until(attempt: Callable[[], object], processes: list[ServerProcess]) -> None:
    """Repeats an attempt until it raises no Failure, as long as the processes run."""
    end = time.monotonic() + 600
    while True:
        for process in processes:
            process.check()
        try:
            attempt()
            return
        except Failure:
            if time.monotonic() > end:
                raise
        time.sleep(0.2)


class Plane:
    """A control plane on a store, and calls to its API server."""

    def __init__(self, store: Store, port: int, folder: Path, cleanup: contextlib.ExitStack, *options: str) -> None:
        self.store, self.port = store, port
        command = [f"{ROOT}/scripts/kubernetes", "--bin", str(store.martletctl.parent), "--api-port", str(port),
                   "--store", ",".join(store.clients), *(["--store-tls", str(store.tls)] if store.tls else []),
                   *options]
        self.process = launch(command, folder / f"{store.name}-{store.count}-plane.log", ROOT)
        cleanup.callback(self.process.stop, STOP_SECONDS)
        wait_until(self.read_credentials, [self.process, *store.members])

    def read_credentials(self) -> None:
        found = re.search(r"export KUBECONFIG=(.*)\n", self.process.output())
        if not found:
            raise Failure(f"the control plane on {self.store.name} has not started")
        settings = dict(re.findall(r'([\w-]+): "(.*?)"', Path(found[1]).read_text()))
        self.context = ssl.create_default_context(cafile=settings["certificate-authority"])
        self.headers = {"Authorization": f"Bearer {settings['token']}", "Content-Type": "application/json"}

    def connect(self) -> contextlib.closing[http.client.HTTPSConnection]:
        return contextlib.closing(http.client.HTTPSConnection("127.0.0.1", self.port, context=self.context, timeout=70))

    def call(self, connection: http.client.HTTPSConnection, method: str, name: str) -> None:
        """Calls the API on a ConfigMap. Its size, 1 to 10 KB, follows from its name."""
        body = None
        if method in ("POST", "PUT"):
            value = os.urandom(random.Random(name).randint(500, 5000)).hex()
            body = json.dumps({"metadata": {"name": name}, "data": {"value": value}}).encode()
        try:
            connection.request(method, CONFIG_MAPS + ("" if method == "POST" else f"/{name}"), body, self.headers)
            response = connection.getresponse()
            answer = response.read()
        except (OSError, http.client.HTTPException) as error:
            raise Failure(f"{method} on {self.store.name}: {error}") from None
        if response.status >= 300:
            raise Failure(f"{method} on {self.store.name}: {answer.decode()}")

    def call_once(self, method: str, name: str) -> None:
        with self.connect() as connection:
            self.call(connection, method, name)

    def read(self, path: str) -> str:
        with self.connect() as connection:
            connection.request("GET", path, None, self.headers)
            response = connection.getresponse()
            answer = response.read().decode()
        if response.status >= 300:
            raise Failure(f"GET {path} on {self.store.name}: {answer}")
        return answer

    def request(self, method: str, path: str, body: object) -> bool:
        """Makes any call on a new connection, and returns whether it succeeded."""
        headers = self.headers | ({"Content-Type": "application/merge-patch+json"} if method == "PATCH" else {})
        with contextlib.suppress(OSError, http.client.HTTPException), self.connect() as connection:
            connection.request(method, path, json.dumps(body), headers)
            response = connection.getresponse()
            response.read()
            return response.status < 300
        return False

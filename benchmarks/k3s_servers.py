"""The table of bench-kubernetes for a single k3s server: its wear when idle, and its fate when the disk stalls."""
import base64
import contextlib
import os
import re
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from control_planes import CONFIG_MAPS, ROOT, STOP_SECONDS, Plane, Store, launch, run, say, settle, wait_until
from k3s_doctor import DoctorTimer
from k3s_timers import K3S_TIMERS
from k3s_writes import K3sWrites
from server_process import Failure, ServerProcess

SETTLING_SECONDS = 75
FROZEN_SECONDS, THAWED_SECONDS = 20, 15
# k3s ends when it could not renew its own election for this long.
RENEW_DEADLINE_SECONDS = 30
# kine compacts only what lies before its last 1,000 revisions.
KINE_KEPT_REVISIONS = 1000
# A filled store has this many objects of this size. Every fifth is like a release of Helm, which is compressed already.
FILLING_COUNT, FILLING_BYTES = 200, 50_000
# Kubernetes turns this gate on from 1.36. The API server then renews one more key every ten seconds.
GATE_SETTINGS = "kube-apiserver-arg+:\n  - feature-gates=UnknownVersionInteroperabilityProxy=true\n"
# A public key of age. The backups are never read.
RECIPIENT = "age1m04a82nskq7dd3ew8260eseh4srgkd4k39yldxtse44vhefzxpwqtjrlm9"
BACKUP_FLAGS = ["--backup-to=backups", "--backup-changes-interval=10s", f"--backup-recipient={RECIPIENT}"]


def k3s_settings(names: list[str], folder: Path, run_folder: str = "/run/") -> list[Path]:
    """Copies shipped settings files of k3s into a new folder, with another folder in the place of /run."""
    folder.mkdir()
    (folder / "gate.yaml").write_text(GATE_SETTINGS)
    for name in names:
        text = (ROOT / f"manifests/deploy/k3s/martlet-{name}.yaml").read_text()
        (folder / f"{name}.yaml").write_text(text.replace("/run/", run_folder))
    return sorted(folder.iterdir())


def fill(plane: Plane) -> None:
    """Adds objects that compress as real ones do. Schemas stand for the definitions of custom resources."""
    schemas = plane.read("/openapi/v3/apis/apps/v1")
    for number in range(FILLING_COUNT):
        start = number * FILLING_BYTES % (len(schemas) - FILLING_BYTES)
        value = schemas[start:start + FILLING_BYTES]
        if number % 5 == 0:
            value = base64.b64encode(os.urandom(FILLING_BYTES * 3 // 4)).decode()
        if not plane.request("POST", CONFIG_MAPS, {"metadata": {"name": f"f{number}"}, "data": {"v": value}}):
            raise Failure(f"the store was not filled: {plane.store.name}")


@dataclass
class Setup:
    """A row of the table of k3s servers."""
    title: str
    store: str
    settings: list[str]
    is_filled: bool = False
    # Backups on the card, and the timer of `doctor`.
    is_tended: bool = False
    # `setup` takes a snapshot this often if the backups lie on the store's card. None then falls into a run of an hour.
    snapshot_interval: str = "6h"


IN_MEMORY = ["socket", "one-server", "volatile"]
SETUPS = [
    # k3s runs no election on SQLite.
    Setup("kine on SQLite", "kine", ["socket", "one-server"]),
    Setup("etcd, four elections", "etcd", []),
    Setup("Martlet, three elections off", "Martlet", ["socket", "one-server"]),
    Setup("Martlet, Leases in memory", "Martlet", IN_MEMORY),
    Setup("the same with 10 MB, backups and doctor", "Martlet", IN_MEMORY, is_filled=True, is_tended=True),
    Setup("the same with hourly snapshots", "Martlet", IN_MEMORY, is_filled=True, is_tended=True,
          snapshot_interval="1h"),
]


class K3sServer:
    """A store and a control plane with the shipped settings, and the writes that k3s and its kubelet would add."""

    def __init__(self, setup: Setup, number: int, programs: dict[str, Path], folder: Path,
                 cleanup: contextlib.ExitStack) -> None:
        self.setup, self.memory = setup, Path(f"/run/{number}")
        port = 12000 + 10 * number
        folder.mkdir()
        store = self.start_store(programs, port, folder, cleanup)
        self.volatile = self.start_volatile(store, folder, cleanup) if "volatile" in setup.settings else None
        files = k3s_settings(setup.settings, folder / "settings", f"{self.memory}/")
        # A server uses only the member on its own host.
        self.plane = Plane(store, port + 6, folder, cleanup, "--bare", "--k3s", str(folder / "settings"),
                           "--store", store.clients[0])
        elections = [] if setup.store == "kine" else ["k3s"]
        if "--leader-elect=false" not in run(ROOT / "scripts/k3s-flags", "kube-cloud-controller-manager", *files):
            elections.append("k3s-cloud-controller-manager")
        self.writes = K3sWrites(self.plane.request, elections)
        cleanup.callback(self.writes.stop)
        if setup.is_filled:
            fill(self.plane)
        if setup.store == "kine":
            self.age()
        self.doctors = [DoctorTimer(store, 0, self.memory / "doctor")] if setup.is_tended else []
        for doctor in self.doctors:
            cleanup.callback(doctor.stop)

    def start_store(self, programs: dict[str, Path], port: int, folder: Path, cleanup: contextlib.ExitStack) -> Store:
        setup = self.setup
        (self.memory / "martlet").mkdir(parents=True)
        socket = f"unix://{self.memory}/martlet/martlet.sock"
        store = Store(setup.store, programs[setup.store], 1, port, None, programs["Martlet"].with_name("martletctl"),
                      folder, cleanup)
        if setup.store == "kine":
            store.clients = [socket]
        elif setup.store == "etcd":
            store.more_flags = K3S_TIMERS.flags()
        else:
            store.more_flags = [f"--listen-client-urls={store.clients[0]},{socket}"]
        if setup.is_tended:
            store.more_flags += [*BACKUP_FLAGS, f"--backup-interval={setup.snapshot_interval}",
                                 "--backup-keep=4"]
        store.start([])
        return store

    def start_volatile(self, store: Store, folder: Path, cleanup: contextlib.ExitStack) -> ServerProcess:
        """Starts the volatile store with the settings of its unit."""
        unit = (ROOT / "manifests/deploy/systemd/martlet-volatile.service").read_text()
        unit = unit.replace("/run/", f"{self.memory}/").replace("/var/lib/martlet-volatile", str(store.disks[0].folder))
        variables = re.findall(r"^Environment=(.*)", unit, re.M)
        process = launch(["env", *variables, str(store.program)], folder / "volatile.log", folder)
        cleanup.callback(process.stop, STOP_SECONDS)
        socket = f"unix://{self.memory}/martlet-volatile/martlet.sock"
        wait_until(lambda: run(store.martletctl, "--endpoints", socket, "get", "/"), [process])
        return process

    def age(self) -> None:
        """Makes enough revisions that kine compacts from the start, as it does on a server that is an hour old."""
        self.plane.request("POST", CONFIG_MAPS, {"metadata": {"name": "age"}})
        for number in range(KINE_KEPT_REVISIONS):
            if not self.plane.request("PATCH", f"{CONFIG_MAPS}/age", {"data": {"v": str(number)}}):
                raise Failure("kine takes no writes")

    def counters(self) -> list[float]:
        """The time, the revision, the seconds of CPU time, and the bytes that each card has written."""
        store = self.plane.store
        cpu_seconds = store.cpu_seconds() + (self.volatile.cpu_seconds() if self.volatile else 0)
        return [time.monotonic(), store.revision(), cpu_seconds, *(disk.written_bytes() for disk in store.disks)]

    def wear(self, before: list[float]) -> list[str]:
        """Writes a second, GB a day to each card, CPU time, and the MB of the volatile store and of a snapshot."""
        self.plane.process.check()
        for doctor in self.doctors:
            doctor.check()
        elapsed, writes, cpu_seconds, *cards = (b - a for a, b in zip(before, self.counters(), strict=True))
        size = ""
        if self.volatile:
            files = int(run("du", "--summarize", "--block-size=1", self.memory).split()[0])
            size = f"{(files + self.volatile.resident_bytes()) / 1e6:.1f}"
        gigabytes = ", ".join(f"{card / elapsed * 86400 / 1e9:.3f}" for card in sorted(cards, reverse=True))
        snapshots = [file.stat().st_size for disk in self.plane.store.disks
                     for file in disk.folder.glob("backups/*.snapshot.age")]
        return [f"{writes / elapsed:.2g}", gigabytes, f"{cpu_seconds / elapsed * 60_000:,.0f}", size,
                f"{max(snapshots) / 1e6:.1f}" if snapshots else ""]

    def stall(self) -> list[str]:
        """Freezes the card of a single server. Returns the longest pause of k3s' own election, and k3s' fate."""
        plane, begin = self.plane, time.monotonic()
        with ThreadPoolExecutor(1) as pool, plane.store.disks[0].frozen():
            # An idle store would not notice.
            pool.submit(plane.request, "POST", CONFIG_MAPS, {"metadata": {"name": "stalled"}})
            time.sleep(FROZEN_SECONDS)
        time.sleep(THAWED_SECONDS)

        def check_account() -> None:
            # A controller gives each namespace this account.
            plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": "after"}})
            if not plane.request("GET", "/api/v1/namespaces/after/serviceaccounts/default", None):
                raise Failure("the controllers do not work")

        pause = self.writes.longest_gap("k3s", begin) if "k3s" in self.writes.times else 0
        try:
            wait_until(check_account, [plane.process])
            fate = "lives" if pause < RENEW_DEADLINE_SECONDS else "ends"
        except Failure:
            fate = "ends"
        return [f"{pause:.1f}" if pause else "", fate]


def measure_k3s(programs: dict[str, Path], seconds: int, work: Path) -> None:
    failures: list[str] = []

    def finish(server: K3sServer, before: list[float]) -> list[str]:
        # One plane that has ended must not cost the hour of the others.
        try:
            row = server.wear(before)
        except Failure as failure:
            failures.append(f"{server.setup.title}: {failure}")
            return ["failed", *[""] * 6]
        say(f"{server.setup.title}: {row[1]} GB a day")
        row += server.stall()
        if server.volatile and row[-1] != "lives":
            failures.append(f"{server.setup.title}: the controllers have not outlived the stall")
        return row

    with contextlib.ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="k3s-", dir=work)))
        servers: list[K3sServer] = []
        for number, setup in enumerate(setup for setup in SETUPS if setup.store in programs):
            say(f"starting: {setup.title}")
            servers.append(K3sServer(setup, number, programs, folder / str(number), cleanup))
        say(f"the controllers settle for {SETTLING_SECONDS} s; then the servers idle for {seconds} s")
        settle([server.plane.store for server in servers], SETTLING_SECONDS)
        before = [server.counters() for server in servers]
        time.sleep(seconds)
        with ThreadPoolExecutor(len(servers)) as pool:
            rows = list(pool.map(finish, servers, before))
        print("\n| k3s, idle | writes a second | GB a day to each card | CPU, ms a minute | volatile store, MB "
              f"| snapshot, MB | card frozen for {FROZEN_SECONDS} s: longest pause of k3s' election, s | k3s |\n"
              f"|{'---|' * 8}")
        for server, row in zip(servers, rows, strict=True):
            print(f"| {' | '.join([server.setup.title, *row])} |", flush=True)
    if failures:
        raise Failure("\n".join(failures))

"""The table of bench-kubernetes for three idle servers: the wear of their disks, and their fate when a disk stalls."""
import contextlib
import os
import re
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from control_planes import ROOT, Plane, Store, run, say, settle
from k3s_servers import SETTLING_SECONDS, fill, k3s_settings
from k3s_timers import JOINED_TIMERS, K3S_TIMERS
from k3s_writes import ELECTION_SECONDS, K3sWrites
from page_cache import BLKIO, evict
from server_process import Failure

PATIENT_SECONDS = 10
# The pause after a stall is longer than a controller's deadline, so that an exit is counted for its own stall.
STALL_SECONDS, PAUSE_SECONDS = 25, 45


@dataclass(frozen=True)
class Row:
    title: str
    program: str
    is_patient: bool


ROWS = [
    Row("etcd, Kubernetes' timers", "etcd", is_patient=False),
    Row("etcd, patient timers", "etcd", is_patient=True),
    Row("previous Martlet, Kubernetes' timers", "previous", is_patient=False),
    Row("Martlet, Kubernetes' timers", "Martlet", is_patient=False),
    Row("Martlet, patient timers", "Martlet", is_patient=True),
]


class ThreeServers:
    """Three members, each with an API server, a controller manager and a scheduler of its own."""

    def __init__(self, row: Row, number: int, programs: dict[str, Path], folder: Path,
                 cleanup: contextlib.ExitStack) -> None:
        self.row, port = row, 12000 + 10 * number
        folder.mkdir()
        run(ROOT / "scripts/certificates", folder / "tls", "127.0.0.1")
        # A group can be removed only after its member has stopped.
        self.groups = [BLKIO / f"martlet-bench-{folder.parent.name}-{number}-{index}" for index in range(3)]
        for group in self.groups:
            group.mkdir()
            cleanup.callback(group.rmdir)
        self.store = store = Store(row.program, programs[row.program], 3, port, folder / "tls",
                                   programs["Martlet"].with_name("martletctl"), folder, cleanup)
        store.more_flags = (K3S_TIMERS if row.program == "etcd" else JOINED_TIMERS).flags()
        store.start([])
        for group, member in zip(self.groups, store.members, strict=True):
            (group / "cgroup.procs").write_text(str(member.pid))
        k3s_settings(["elections"] if row.is_patient else [], folder / "settings")
        self.planes: list[Plane] = []
        for index, client in enumerate(store.clients):
            (folder / str(index)).mkdir()
            self.planes.append(Plane(store, port + 6 + index, folder / str(index), cleanup, "--bare", "--server",
                                     str(index + 1), "--k3s", str(folder / "settings"), "--store", client))
        writes = K3sWrites(self.planes[0].request, ["k3s", "k3s-cloud-controller-manager"], node_count=3,
                           election_seconds=PATIENT_SECONDS if row.is_patient else ELECTION_SECONDS)
        cleanup.callback(writes.stop)
        fill(self.planes[0])

    def counters(self) -> list[float]:
        """The time, the revision, the CPU seconds, the commits of the first disk's journal, and each disk's bytes."""
        store = self.store
        journal = next(Path("/proc/fs/jbd2").glob(f"{store.disks[0].name}-*/info")).read_text()
        return [time.monotonic(), store.revision(), store.cpu_seconds(), int(journal.split()[0]),
                *(disk.written_bytes() for disk in store.disks)]

    def wear(self, before: list[float]) -> list[str]:
        for plane in self.planes:
            plane.process.check()
        elapsed, writes, cpu, commits, *disks = (b - a for a, b in zip(before, self.counters(), strict=True))
        daily = ", ".join(f"{count / elapsed * 86400 / 1e9:.2f}" for count in sorted(disks, reverse=True))
        return [f"{writes / elapsed:.2g}", daily, f"{commits / elapsed:.2f}", f"{cpu / elapsed * 60_000:,.0f}"]

    @contextlib.contextmanager
    def stalled(self, index: int) -> Iterator[None]:
        """The member's disk completes no read and no write, and its store has left the page cache."""
        disk, limit = self.store.disks[index], self.groups[index] / "blkio.throttle.read_bps_device"
        device = disk.folder.stat().st_dev
        evict(disk.folder / "data/member/snap/db", self.store.members[index].pid)
        with disk.frozen():
            limit.write_text(f"{os.major(device)}:{os.minor(device)} 1")
            try:
                yield
            finally:
                limit.write_text(f"{os.major(device)}:{os.minor(device)} 0")

    def stall_each(self) -> str:
        """Stalls each disk in turn. Returns the first component that exits."""
        for index in range(3):
            with self.stalled(index):
                time.sleep(STALL_SECONDS)
            time.sleep(PAUSE_SECONDS)
            for plane in self.planes:
                if plane.process.poll() is not None:
                    return f"{re.findall(r'kubernetes: (.*) has ended', plane.process.output())[-1]} exits"
        return "all keep running"


def measure_three(programs: dict[str, Path], seconds: int, work: Path) -> None:
    if not BLKIO.is_dir():
        raise Failure("the stalls need the controller blkio of cgroup v1")
    with contextlib.ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="three-", dir=work)))
        clusters: list[ThreeServers] = []
        for number, row in enumerate(row for row in ROWS if row.program in programs):
            say(f"starting: {row.title}")
            clusters.append(ThreeServers(row, number, programs, folder / str(number), cleanup))
        say(f"the controllers settle for {SETTLING_SECONDS} s; then the servers idle for {seconds} s")
        settle([cluster.store for cluster in clusters], SETTLING_SECONDS)
        before = [cluster.counters() for cluster in clusters]
        time.sleep(seconds)
        rows = [cluster.wear(first) for cluster, first in zip(clusters, before, strict=True)]
        say(f"GB a day: {[row[1] for row in rows]}. Each disk now stalls for {STALL_SECONDS} s")
        with ThreadPoolExecutor(len(clusters)) as pool:
            fates = list(pool.map(ThreeServers.stall_each, clusters))
        print("\n| three servers, idle | writes a second | GB a day to each disk | ext4's commits a second "
              f"| CPU of all members, ms a minute | each disk stalls for {STALL_SECONDS} s |\n|{'---|' * 6}")
        for cluster, figures, fate in zip(clusters, rows, fates, strict=True):
            print(f"| {' | '.join([cluster.row.title, *figures, fate])} |", flush=True)

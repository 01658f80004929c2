"""The table of bench-kubernetes for a day of a single k3s server whose backups lie on the store's card.

Such a day is idle time and four snapshots. Both are counted on one card, so that the run need not last six hours.
"""
import contextlib
import tempfile
import time
from pathlib import Path

from control_planes import say, settle, wait_until
from k3s_servers import IN_MEMORY, SETTLING_SECONDS, K3sServer, Setup
from server_process import Failure

SNAPSHOTS_A_DAY = 4
# The time that the control plane has to start and to fill the store.
START_SECONDS = 300
# The count of a snapshot's bytes begins this long before it is due, and ends this long after it is written.
MARGIN_SECONDS = 30


def measure_day(programs: dict[str, Path], idle_seconds: int, work: Path) -> None:
    interval = START_SECONDS + idle_seconds + MARGIN_SECONDS
    # With one snapshot kept, the second makes the member remove older files, as each does on an older server.
    setup = Setup("as setup leaves it", "Martlet", IN_MEMORY, is_filled=True, is_tended=True,
                  snapshot_interval=f"{interval}s", snapshots_kept=1)
    with contextlib.ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="k3s-", dir=work)))
        server = K3sServer(setup, 0, programs, folder / "0", cleanup)
        [disk] = server.plane.store.disks

        def newest_snapshot() -> Path:
            return max(disk.folder.glob("backups/*.snapshot.age"))

        def check_snapshot() -> None:
            if newest_snapshot() == first:
                raise Failure("the second snapshot has not come")

        settle([server.plane.store], SETTLING_SECONDS)
        first = newest_snapshot()
        if first.stat().st_mtime + interval - MARGIN_SECONDS < time.time() + idle_seconds:
            raise Failure(f"the control plane took more than {START_SECONDS} s to start")
        time.sleep(max(0, first.stat().st_mtime + START_SECONDS - time.time()))
        say(f"the server idles for {idle_seconds} s, and then takes a snapshot")
        before = disk.written_bytes()
        time.sleep(idle_seconds)
        after, idle_end = disk.written_bytes(), time.monotonic()
        if newest_snapshot() != first:
            raise Failure("a snapshot fell into the idle time")
        idle_rate = (after - before) / idle_seconds
        say(f"idle: {idle_rate * 3600 / 1e6:.2f} MB an hour")
        wait_until(check_snapshot, server.plane.store.members)
        time.sleep(MARGIN_SECONDS)
        snapshot_bytes = disk.written_bytes() - after - idle_rate * (time.monotonic() - idle_end)
        server.plane.process.check()
        for doctor in server.doctors:
            doctor.check()
        print("\n| single k3s server, backups on the card | figure |\n|---|---|")
        print(f"| idle, MB an hour to the card | {idle_rate * 3600 / 1e6:.2f} |")
        print(f"| a snapshot, MB of its file | {newest_snapshot().stat().st_size / 1e6:.2f} |")
        print(f"| a snapshot, MB to the card | {snapshot_bytes / 1e6:.2f} |")
        day_bytes = idle_rate * 86400 + SNAPSHOTS_A_DAY * snapshot_bytes
        print(f"| 24 such hours and {SNAPSHOTS_A_DAY} snapshots, GB | {day_bytes / 1e9:.3f} |", flush=True)

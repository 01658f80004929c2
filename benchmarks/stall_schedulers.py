"""The table of bench-stalls for three API servers, each with its own member and a scheduler on Kubernetes' timers."""
import contextlib
import itertools
import json
import time
from collections.abc import Iterator
from datetime import datetime

from control_planes import Plane, say, wait_until
from server_process import Failure
from stalling_store import StallingStore

COLUMNS = ["stalled disk", "role", "its scheduler", "longest time between renewals, s", "other schedulers that exit"]
# This is longer than the scheduler's deadline, so that an exit is counted for its own stall.
RECOVERY_SECONDS = 15
POLLING_SECONDS = 0.5
# With a shared Lease, only one of the three stalls would meet the scheduler that holds it.
SETTINGS = """kube-scheduler-arg+:
  - leader-elect-resource-name={lease}
kube-controller-manager-arg+:
  - leader-elect=false
  - controllers=serviceaccount
"""


class Server:
    """An API server that uses only one member, and a scheduler that uses only that API server."""

    def __init__(self, store: StallingStore, index: int, cleanup: contextlib.ExitStack) -> None:
        self.lease = f"scheduler-{index}"
        folder = store.disks[index].folder.with_name(f"server-{index}")
        folder.mkdir(exist_ok=True)
        (folder / "settings.yaml").write_text(SETTINGS.format(lease=self.lease))

        started = time.time()
        self.plane = Plane(store, 12006 + index, folder, cleanup, "--bare", "--server", str(index + 1),
                           "--k3s", str(folder), "--store", store.clients[index])

        def check_lease() -> None:
            if self.renewal(self.lease) < started:
                raise Failure(f"{self.lease} does not hold its Lease")

        wait_until(check_lease, [self.plane.process])

    def renewal(self, lease: str) -> float:
        """The time at which a Lease was last renewed."""
        text = self.plane.read(f"/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/{lease}")
        return datetime.fromisoformat(json.loads(text)["spec"]["renewTime"]).timestamp()

    def observe(self, lease: str, seconds: int) -> set[float]:
        renewals = set()
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            # This API server may also fail during an election. A missed renewal only makes the result worse.
            with contextlib.suppress(Failure, OSError):
                renewals.add(self.renewal(lease))
            time.sleep(POLLING_SECONDS)
        return renewals

    def has_lost_lease(self) -> bool:
        """The whole plane stops with its scheduler. Any other reason for that is a failure."""
        if "Leaderelection lost" in self.plane.process.output():
            self.plane.process.wait()
            return True
        self.plane.process.check()
        return False


def stall(store: StallingStore, servers: list[Server], index: int, seconds: int) -> list[str]:
    role = "follower"
    if store.leader() == index:
        role = "leader"
    say(f"{store.name}: the disk of server {index + 1}, a {role}, stalls for {seconds} s")

    own, other = servers[index], servers[(index + 1) % 3]
    renewals = {other.renewal(own.lease)}
    with store.devices[index].stalled():
        renewals |= other.observe(own.lease, seconds)
    renewals |= other.observe(own.lease, RECOVERY_SECONDS)
    pause = max(later - earlier for earlier, later in itertools.pairwise([*sorted(renewals), time.time()]))

    outcome = ["keeps its Lease", f"{pause:.1f}"]
    if own.has_lost_lease():
        outcome = ["loses its Lease and exits", "-"]
    other_exits = sum(server.has_lost_lease() for server in servers if server is not own)
    return [str(index + 1), role, *outcome, str(other_exits)]


def measure_schedulers(store: StallingStore, seconds: int) -> Iterator[list[str]]:
    with contextlib.ExitStack() as cleanup:
        say(f"{store.name}: three API servers start")
        servers = [Server(store, index, cleanup) for index in range(3)]
        for stalled in range(3):
            for index, server in enumerate(servers):
                if server.has_lost_lease():
                    servers[index] = Server(store, index, cleanup)
            yield stall(store, servers, stalled, seconds)

"""The writes of an idle k3s server that a bare control plane lacks: those of k3s' own elections, and of its kubelet."""
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime

# Calls the API server with a method, a path and a body. Returns whether the call succeeded.
Request = Callable[[str, str, object], bool]

NODE = "server"
# The defaults of client-go's elections and of the kubelet.
ELECTION_SECONDS, NODE_LEASE_SECONDS, NODE_STATUS_SECONDS = 2, 10, 300


def now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def node_status() -> dict[str, object]:
    """A status with as many conditions and images as a small server has."""
    states = {"Ready": "True", "MemoryPressure": "False", "DiskPressure": "False", "PIDPressure": "False"}
    conditions = [{"type": kind, "status": state, "lastHeartbeatTime": now()} for kind, state in states.items()]
    images = [{"names": [f"example.com/image-{number}@sha256:{number:064x}", f"example.com/image-{number}:1.0"],
               "sizeBytes": 50_000_000} for number in range(20)]
    return {"conditions": conditions, "images": images}


class K3sWrites:
    """Writes in the background until `stop`."""

    def __init__(self, request: Request, elections: list[str], node_count: int = 1,
                 election_seconds: int = ELECTION_SECONDS) -> None:
        self.request = request
        self.stopped = threading.Event()
        # The times of the successful writes, by the object's name.
        self.times: dict[str, list[float]] = {}
        for number in range(node_count):
            self.add_node(f"{NODE}-{number}")
        for name in elections:
            self.renew("kube-system", name, election_seconds)

    def add_node(self, name: str) -> None:
        if not self.request("POST", "/api/v1/nodes", {"metadata": {"name": name}, "status": node_status()}):
            raise OSError(f"the Node {name} was not created")
        self.repeat(f"{name}/status", f"/api/v1/nodes/{name}/status", lambda: {"status": node_status()},
                    NODE_STATUS_SECONDS)
        self.renew("kube-node-lease", name, NODE_LEASE_SECONDS)

    def renew(self, namespace: str, name: str, seconds: int) -> None:
        path = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"
        lease = {"metadata": {"name": name}, "spec": {"holderIdentity": NODE, "leaseDurationSeconds": 40}}
        if not self.request("POST", path, lease):
            raise OSError(f"the Lease {name} was not created")
        self.repeat(name, f"{path}/{name}", lambda: {"spec": {"renewTime": now()}}, seconds)

    def repeat(self, name: str, path: str, patch: Callable[[], object], seconds: int) -> None:
        times = self.times[name] = [time.monotonic()]

        def loop() -> None:
            while not self.stopped.wait(seconds):
                if self.request("PATCH", path, patch()):
                    times.append(time.monotonic())

        threading.Thread(target=loop, daemon=True).start()

    def longest_gap(self, name: str, since: float) -> float:
        """The longest time without a successful write of an object, of those that ended after `since`."""
        times = [*self.times[name], time.monotonic()]
        return max(later - earlier for earlier, later in zip(times, times[1:], strict=False) if later > since)

    def stop(self) -> None:
        self.stopped.set()

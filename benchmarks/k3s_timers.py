"""The table of bench-kubernetes for the timers of three members: what they cost, and how long writes pause."""
import contextlib
import http.client
import json
import signal
import statistics
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from control_planes import Store, say, wait_until
from server_process import Failure


@dataclass(frozen=True)
class Timers:
    heartbeat_milliseconds: int
    election_milliseconds: int

    def flags(self) -> list[str]:
        return [f"--heartbeat-interval={self.heartbeat_milliseconds}",
                f"--election-timeout={self.election_milliseconds}"]


# What k3s gives its embedded etcd, and what `martletctl join` gives a member.
K3S_TIMERS = Timers(500, 5000)
JOINED_TIMERS = Timers(250, 2500)
ROWS = [("etcd", K3S_TIMERS), ("Martlet", K3S_TIMERS), ("Martlet", Timers(250, 2500)), ("Martlet", Timers(100, 1000))]

IDLE_SECONDS = 30
POWER_CUTS = 9
LONG_STALLS, LONG_STALL_SECONDS = 3, 20
SHORT_STALLS, SHORT_STALL_SECONDS = 9, 2
# A write that has no answer after this time is sent anew, since a dead leader may have taken it.
ATTEMPT_SECONDS = 0.3


def call(url: str, path: str, body: object, seconds: float) -> Any:
    """Calls the JSON gateway of a member."""
    try:
        with contextlib.closing(http.client.HTTPConnection(url.removeprefix("http://"), timeout=seconds)) as connection:
            connection.request("POST", path, json.dumps(body))
            response = connection.getresponse()
            answer = response.read()
    except (OSError, http.client.HTTPException) as error:
        raise Failure(f"{url}{path}: {error}") from None
    if response.status != 200:
        raise Failure(f"{url}{path}: {answer.decode()}")
    return json.loads(answer)


class Writer:
    """Writes to one member ten times a second, while it is entered."""

    def __init__(self, url: str) -> None:
        self.url = url
        self.times = [time.monotonic()]
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.loop)

    def __enter__(self) -> "Writer":
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopped.set()
        self.thread.join()

    def loop(self) -> None:
        while not self.stopped.wait(0.1):
            with contextlib.suppress(Failure):
                call(self.url, "/v3/kv/put", {"key": "a2V5"}, ATTEMPT_SECONDS)
                self.times.append(time.monotonic())

    def await_writes(self) -> None:
        """Waits for writes that began after this call."""
        count = len(self.times)

        def check() -> None:
            if len(self.times) < count + 3:
                raise Failure(f"{self.url} takes no writes")

        wait_until(check, [])

    def longest_pause(self) -> float:
        return max(later - earlier for earlier, later in zip(self.times, self.times[1:], strict=False))


class Cluster:
    def __init__(self, store: Store) -> None:
        self.store = store

    def leader(self) -> int:
        """Waits until all members take writes and name the same leader, and returns its number."""
        found: list[int] = []

        def ask() -> None:
            for url in self.store.clients:
                call(url, "/v3/kv/put", {"key": "a2V5"}, 5)
            states = [call(url, "/v3/maintenance/status", {}, 5) for url in self.store.clients]
            names = [state["header"]["member_id"] for state in states]
            leaders = {state.get("leader") for state in states}
            if len(leaders) != 1 or not leaders <= set(names):
                raise Failure(f"the members of {self.store.name} have no leader")
            found.append(names.index(leaders.pop()))

        wait_until(ask, self.store.members)
        return found[0]

    @contextlib.contextmanager
    def writing_beside(self, leader: int) -> Iterator[Writer]:
        with Writer(self.store.clients[(leader + 1) % 3]) as writer:
            writer.await_writes()
            yield writer
            writer.await_writes()

    def cut_power(self) -> float:
        """Stops the leader's process. As after a power cut, it falls silent, and no connection is closed."""
        leader = self.leader()
        process = self.store.members[leader]
        try:
            with self.writing_beside(leader) as writer:
                process.send_signal(signal.SIGSTOP)
        finally:
            process.send_signal(signal.SIGCONT)
        return writer.longest_pause()

    def stall(self, seconds: int) -> tuple[float, bool]:
        """Freezes the leader's card. Returns the longest pause, and whether the leader has changed."""
        leader = self.leader()
        with self.writing_beside(leader) as writer, self.store.disks[leader].frozen():
            time.sleep(seconds)
        return writer.longest_pause(), self.leader() != leader

    def suffer(self) -> list[str]:
        cuts = [self.cut_power() for _ in range(POWER_CUTS)]
        long = [self.stall(LONG_STALL_SECONDS) for _ in range(LONG_STALLS)]
        short = [self.stall(SHORT_STALL_SECONDS) for _ in range(SHORT_STALLS)]
        return [f"{statistics.median(cuts):.1f} ({max(cuts):.1f})", f"{max(pause for pause, _ in long):.1f}",
                f"{max(pause for pause, _ in short):.1f}", str(sum(has_changed for _, has_changed in short))]


def measure_timers(programs: dict[str, Path], work: Path) -> None:
    with contextlib.ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="timers-", dir=work)))
        martletctl = programs["Martlet"].with_name("martletctl")
        stores: list[Store] = []
        for number, (name, timers) in enumerate(ROWS):
            say(f"starting three members of {name}: {' '.join(timers.flags())}")
            (folder / str(number)).mkdir()
            store = Store(name, programs[name], 3, 12000 + 10 * number, None, martletctl, folder / str(number), cleanup)
            store.more_flags = timers.flags()
            store.start([])
            stores.append(store)
        before = [store.cpu_seconds() for store in stores]
        time.sleep(IDLE_SECONDS)
        costs = [(store.cpu_seconds() - first) / IDLE_SECONDS * 60_000
                 for store, first in zip(stores, before, strict=True)]
        say("the leaders lose their power, and their cards stall")
        with ThreadPoolExecutor(len(stores)) as pool:
            rows = list(pool.map(Cluster.suffer, map(Cluster, stores)))
    print("\n| three members | heartbeat, election timeout, ms | without clients: CPU, ms a minute "
          f"| power cut: median (longest) pause, s | card frozen for {LONG_STALL_SECONDS} s: longest pause, s "
          f"| for {SHORT_STALL_SECONDS} s | new leaders in {SHORT_STALLS} such stalls |\n|{'---|' * 7}")
    for (name, timers), cost, row in zip(ROWS, costs, rows, strict=True):
        pair = f"{timers.heartbeat_milliseconds}, {timers.election_milliseconds}"
        print(f"| {' | '.join([name, pair, f'{cost:,.0f}', *row])} |", flush=True)

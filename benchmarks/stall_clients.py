"""The table of bench-stalls for the clients of the member whose disk stalls."""
import contextlib
import itertools
import os
import statistics
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import grpc  # type: ignore[import-untyped, import-not-found, unused-ignore]
from control_planes import say
from grpc_client import Client, Watch, decode, encode, revision_of
from image_server import SLOW_FLUSH_SECONDS
from server_process import Failure
from stalling_store import StallingStore

PREFIX, LOCK, OWNED = b"/stalls/", b"/stalls/lock", b"/stalls/owned"
CALLS_PER_SECOND, WRITES_PER_SECOND, KEY_COUNT, VALUE_BYTES = 10, 50, 500, 1024
# Kubernetes' elections give up a call after 5 s, and an API server's own lease lasts 15 s.
CALL_SECONDS, LEASE_SECONDS = 5, 15
# The pauses include the time after the fault, in which the disk catches up.
WARMING_SECONDS, RECOVERY_SECONDS = 3, 5
KINDS = SWAP, READ, LEASE, WATCH, OTHERS = "compare-and-swap", "read", "lease", "watch", "writes at another member"
COLUMNS = ["disk", f"longest pause, s: {SWAP}", *KINDS[1:], f"median, ms: {SWAP}", READ]


def call(client: Client, method: str, fields: dict[int, int | bytes]) -> bytes:
    return bytes(client.channel.unary_unary("/etcdserverpb." + method)(encode(fields), timeout=CALL_SECONDS))


class Clients:
    """Four clients of one member, and a writer at another. A stale read or a missed event is a failure."""

    def __init__(self, own_url: str, other_url: str) -> None:
        self.own, self.other = Client(own_url), Client(other_url)
        self.stopped = threading.Event()
        # The moment of each success, and the seconds since its first attempt.
        self.successes: dict[str, list[tuple[float, float]]] = {kind: [] for kind in KINDS}

        self.keys = itertools.cycle(b"%b%d" % (PREFIX, number) for number in range(KEY_COUNT))
        self.first_revision = self.lock_revision = self.watched_revision = self.own.put(LOCK, b"")
        self.last_write = LOCK, self.first_revision

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        watch = Watch(self.own, [(PREFIX, self.first_revision + 1)])
        with self.own.channel, self.other.channel, ThreadPoolExecutor(len(KINDS)) as pool:
            tasks = [pool.submit(self.repeat, SWAP, self.swap, CALLS_PER_SECOND),
                     pool.submit(self.repeat, READ, self.read, CALLS_PER_SECOND),
                     pool.submit(self.repeat, LEASE, self.lease, CALLS_PER_SECOND),
                     pool.submit(self.repeat, OTHERS, self.write, WRITES_PER_SECOND),
                     pool.submit(self.follow, watch)]
            try:
                yield
            finally:
                self.stopped.set()
                watch.close()
            for task in tasks:
                task.result()

    def repeat(self, kind: str, attempt: Callable[[], bool], rate: int) -> None:
        spent_seconds = 0.0
        while not self.stopped.is_set():
            begin = time.monotonic()
            try:
                has_succeeded = attempt()
            except grpc.RpcError:
                has_succeeded = False
            end = time.monotonic()

            spent_seconds += end - begin
            if has_succeeded:
                self.successes[kind].append((end, spent_seconds))
                spent_seconds = 0
            self.stopped.wait(begin + 1 / rate - end)

    def swap(self) -> bool:
        is_unchanged = encode({2: 2, 3: LOCK, 6: self.lock_revision})
        put = encode({2: encode({1: LOCK, 2: os.urandom(VALUE_BYTES)})})
        get = encode({1: encode({1: LOCK})})
        response = call(self.own, "KV/Txn", {1: is_unchanged, 2: put, 3: get})
        if decode(response)[2]:
            self.lock_revision = revision_of(response)
            return True

        # An attempt that timed out has been applied after all.
        self.lock_revision = self.modification(decode(decode(response)[3][0])[1][0])
        return False

    def read(self) -> bool:
        key, revision = self.last_write
        found = self.modification(call(self.own, "KV/Range", {1: key}))
        if found < revision:
            raise Failure(f"a read returned revision {found} of {key.decode()}, after {revision} was acknowledged")
        return True

    @staticmethod
    def modification(range_response: bytes) -> int:
        """The revision at which the key was last modified, or 0 without a key."""
        return max((int(decode(pair)[3][0]) for pair in decode(range_response)[2]), default=0)

    def lease(self) -> bool:
        """Grants a lease, moves a key to it, and renews it. The earlier leases expire."""
        identifier = decode(call(self.own, "Lease/LeaseGrant", {1: LEASE_SECONDS}))[2][0]
        call(self.own, "KV/Put", {1: OWNED, 3: identifier})

        keep_alive = self.own.channel.stream_stream("/etcdserverpb.Lease/LeaseKeepAlive")
        responses = list(keep_alive(iter([encode({1: identifier})]), timeout=CALL_SECONDS))
        return any(decode(response)[3] for response in responses)

    def write(self) -> bool:
        key = next(self.keys)
        self.last_write = key, revision_of(call(self.other, "KV/Put", {1: key, 2: os.urandom(VALUE_BYTES)}))
        return True

    def follow(self, watch: Watch) -> None:
        try:
            for revision in watch.revisions():
                if revision != self.watched_revision + 1:
                    raise Failure(f"the watch got revision {revision} after {self.watched_revision}")
                self.watched_revision = revision
                self.successes[WATCH].append((time.monotonic(), 0))
        except grpc.RpcError as error:
            if not self.stopped.is_set():
                raise Failure(f"the watch has failed: {error}") from None

    def compact(self) -> None:
        """Drops the history before these clients, as an API server does every five minutes."""
        # A stall may also stop the other members, which their column shows.
        with contextlib.suppress(grpc.RpcError):
            call(self.other, "KV/Compact", {1: self.first_revision})

    def longest_pause(self, kind: str, begin: float, end: float) -> float:
        moments = [moment for moment, _ in self.successes[kind] if begin < moment < end]
        return max(later - earlier for earlier, later in itertools.pairwise([begin, *moments, end]))

    def median(self, kind: str, begin: float, end: float) -> str:
        durations = [seconds for moment, seconds in self.successes[kind] if begin < moment - seconds < moment < end]
        if not durations:
            return "-"
        return f"{1000 * statistics.median(durations):,.1f}"


def measure_fault(store: StallingStore, index: int, fault: contextlib.AbstractContextManager[None],
                  seconds: int) -> list[str]:
    clients = Clients(store.clients[index], store.clients[(index + 1) % 3])
    with clients.running():
        time.sleep(WARMING_SECONDS)
        with fault:
            begin = time.monotonic()
            time.sleep(seconds / 2)
            clients.compact()
            time.sleep(max(0, begin + seconds - time.monotonic()))
        time.sleep(RECOVERY_SECONDS)
        end = time.monotonic()

    for member in store.members:
        member.check()
    pauses = [f"{clients.longest_pause(kind, begin, end):.2f}" for kind in KINDS]
    # A call that slips through as a stall begins must not become its median.
    return pauses + [clients.median(kind, begin + 1, begin + seconds) for kind in (SWAP, READ)]


def measure_clients(store: StallingStore, seconds: int) -> Iterator[list[str]]:
    faults: dict[str, Callable[[int], contextlib.AbstractContextManager[None]]] = {
        "is healthy": lambda _: contextlib.nullcontext(),
        f"stalls for {seconds} s": lambda index: store.devices[index].stalled(),
        f"needs {1000 * SLOW_FLUSH_SECONDS:.0f} ms a flush": lambda index: store.devices[index].slowed(),
    }
    for title, fault in faults.items():
        for role, distance in [("a follower's", 1), ("the leader's", 0)]:
            say(f"{store.name}: {role} disk {title}")
            index = (store.leader() + distance) % 3
            yield [f"{role} {title}", *measure_fault(store, index, fault(index), seconds)]

"""The client, and its record of what the cluster has acknowledged."""
import base64
import contextlib
import dataclasses
import itertools
import random
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from .host import Host, Violation, wait

PREFIX = b"life/"
# The state of a key is the revision of its only put, or this.
ABSENT = 0


def encoded(text: bytes) -> str:
    return base64.b64encode(text).decode()


def name(key: str) -> str:
    return base64.b64decode(key).decode()


def states_in(answer: dict[str, Any]) -> dict[str, int]:
    """The keys of a range. The value of each key is its name, and a key with another value has no valid state."""
    records = answer.get("kvs", [])
    return {item["key"]: int(item["mod_revision"]) if item.get("value") == item["key"] else -1 for item in records}


@dataclasses.dataclass(frozen=True)
class Change:
    """An acknowledged change of a key, with the key's state before it."""

    key: str
    before: int
    revision: int
    time: float


class Ledger:
    """Puts a key once and deletes it at most once, so that a request without an answer leaves only two possible states.

    It writes to the hosts in turn, one request at a time, so that the revisions of one history can only rise. It reads
    from another thread, so that a member that is cut off is read while the others take writes.
    """

    def __init__(self, hosts: Callable[[], list[Host]]) -> None:
        self.hosts = hosts
        self.changes: list[Change] = []
        self.acknowledged = 0
        # The reads that each host was asked for, with or without an answer.
        self.reads: Counter[str] = Counter()
        self.violation: str | None = None
        self.is_serializable = False
        self._states: dict[str, set[int]] = {}
        # Keys that are surely there, and that no request has tried to delete.
        self._present: list[str] = []
        # The old and the new key of each transaction without an answer.
        self._open_moves: list[tuple[str, str]] = []
        self._highest = 0
        self._numbers = itertools.count()
        self._read_numbers = itertools.count()
        self._chance = random.Random(0)
        self._pauses = 0
        # Rises at each pause and loss. A read that began before either proves nothing.
        self._era = 0
        # The first lock is held during a write, and the second only while the record is used.
        self._writing = threading.Lock()
        self._lock = threading.Lock()

    # The client's two threads

    def write_next(self) -> None:
        with self._writing:
            hosts = [host for host in self.hosts() if host.is_running]
            if self._pauses or not hosts:
                return
            number = next(self._numbers)
            host = hosts[number % len(hosts)]
            key = encoded(PREFIX + b"%d" % number)
            kind = self._chance.choice(["put", "put", "delete", "move"]) if len(self._present) > 5 else "put"
            if kind == "put":
                self._put(host, key)
            else:
                self._delete(host, successor=key if kind == "move" else None)

    def read_next(self) -> None:
        """A linearizable read shows every change that was acknowledged before it began."""
        with self._lock:
            hosts = [host for host in self.hosts() if host.is_running]
            if self._pauses or not hosts or not self.changes:
                return
            era, highest, key = self._era, self._highest, self.changes[-1].key
            before = set(self._states[key])
        host = hosts[next(self._read_numbers) % len(hosts)]
        answer = host.call("kv/range", {"key": key, "serializable": self.is_serializable}, seconds=0.5)
        with self._lock:
            self.reads[host.name] += 1
            if not answer or era != self._era:
                return
            revision, state = int(answer["header"]["revision"]), states_in(answer).get(key, ABSENT)
            if revision < highest:
                self._report(f"{host.name} serves a stale read: revision {revision} after {highest} was acknowledged")
            elif state not in before | self._states[key]:
                self._report(f"{host.name} serves a stale read: {name(key)} has the revision {state}, not {before}")

    def _put(self, host: Host, key: str) -> None:
        if answer := host.call("kv/put", {"key": key, "value": key}, seconds=1):
            self._acknowledge(host, answer, put=key)

    def _delete(self, host: Host, successor: str | None) -> None:
        """Deletes a key. With a successor, a transaction compares its revision, deletes it and puts the other key."""
        with self._lock:
            key = self._present.pop(self._chance.randrange(len(self._present)))
            [revision] = self._states[key]
            self._states[key] = {revision, ABSENT}
        if successor:
            compare = [{"key": key, "target": "MOD", "result": "EQUAL", "mod_revision": revision}]
            steps = [{"request_delete_range": {"key": key}}, {"request_put": {"key": successor, "value": successor}}]
            answer = host.call("kv/txn", {"compare": compare, "success": steps}, seconds=1)
        else:
            answer = host.call("kv/deleterange", {"key": key}, seconds=1)
        if not answer:
            self._open_moves += [(key, successor)] if successor else []
        elif answer.get("succeeded" if successor else "deleted"):
            self._acknowledge(host, answer, put=successor, deleted=key)
        else:
            self._report(f"{host.name} lacks {name(key)}, which was acknowledged at revision {revision}")

    def _acknowledge(self, host: Host, answer: dict[str, Any], put: str | None, deleted: str | None = None) -> None:
        revision = int(answer["header"]["revision"])
        with self._lock:
            if revision <= self._highest:
                self._report(
                    f"{host.name} serves another history: it acknowledged revision {revision} after {self._highest}")
            self._highest = revision
            if put:
                self.changes.append(Change(put, ABSENT, revision, time.monotonic()))
                self._states[put] = {revision}
                self._present.append(put)
            if deleted:
                self.changes.append(Change(deleted, max(self._states[deleted]), revision, time.monotonic()))
                self._states[deleted] = {ABSENT}
            self.acknowledged += 1

    def _report(self, text: str) -> None:
        self.violation = self.violation or text

    # What the events do with it

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        self._pauses += 1
        with self._writing, self._lock:
            self._era += 1
        try:
            yield
        finally:
            self._pauses -= 1

    def await_writes(self, count: int = 3) -> None:
        goal = self.acknowledged + count
        wait(lambda: self.violation or self.acknowledged >= goal, "the cluster takes no writes")
        if self.violation:
            raise Violation(self.violation)

    def await_read(self, host: Host) -> None:
        """Returns when a read that began after this call has ended."""
        goal = self.reads[host.name] + 2
        wait(lambda: self.reads[host.name] >= goal, f"the client does not read at {host.name}")

    def revision_at(self, moment: float) -> int:
        return max((change.revision for change in self.changes if change.time <= moment), default=0)

    def allow_loss(self, kept_revision: int, may_repeat_revisions: bool = False) -> None:
        """Records a command that gives up the writes after this revision. Call it while nobody can acknowledge any."""
        self._doubt(lambda change: change.revision > kept_revision)
        if may_repeat_revisions:
            self._highest = kept_revision

    def allow_loss_of(self, names: Iterable[str]) -> None:
        """Records a command that has said which keys it gives up."""
        keys = {encoded(text.encode()) for text in names}
        self._doubt(lambda change: change.key in keys)
        self._open_moves = []

    def forget(self) -> None:
        """Records that the operator gives up all data, and founds a new cluster."""
        with self._writing, self._lock:
            self._era += 1
            self.changes, self._states, self._present, self._open_moves, self._highest = [], {}, [], [], 0

    def _doubt(self, is_losable: Callable[[Change], bool]) -> None:
        with self._writing, self._lock:
            self._era += 1
            lost = [change for change in self.changes if is_losable(change)]
            for change in lost:
                self._states[change.key] = self._states[change.key] | {change.before}
            keys = {change.key for change in lost}
            self.changes = [change for change in self.changes if not is_losable(change)]
            self._present = [key for key in self._present if key not in keys]
            self._open_moves = [move for move in self._open_moves if move[0] not in keys]

    def check(self) -> int:
        """Every member has every acknowledged change, and all have the same records. Returns the checked revision."""
        with self._writing, self._lock:
            revision, states, moves = self._highest, dict(self._states), list(self._open_moves)
        request = {"key": encoded(PREFIX), "range_end": encoded(PREFIX + b"~"), "revision": revision}
        hosts = self.hosts()
        stores = [self._read(host, request) for host in hosts]
        for host, store in zip(hosts, stores, strict=True):
            if wrong := [name(key) for key, possible in states.items() if store.get(key, ABSENT) not in possible]:
                raise Violation(f"{host.name} lacks acknowledged changes of {len(wrong)} keys, such as {wrong[0]}")
            if halves := [name(old) for old, new in moves if (old in store) == (new in store)]:
                raise Violation(f"{host.name} has a half of the transaction that deletes {halves[0]}")
            if store != stores[0]:
                raise Violation(f"{hosts[0].name} and {host.name} have different records at revision {revision}")
        return revision

    @staticmethod
    def _read(host: Host, request: dict[str, Any]) -> dict[str, int]:
        failure = f"{host.name} does not serve its records"
        return states_in(wait(lambda: host.call("kv/range", request, seconds=20), failure))

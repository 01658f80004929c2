"""The few calls of etcd's API that the benchmarks make. The JSON gateway would add its own cost to the server's."""
import collections
import threading
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import grpc  # type: ignore[import-untyped, import-not-found, unused-ignore]
from server_process import Failure

SECONDS_MAX = 3600
Fields = collections.defaultdict[int, list[Any]]


def varint(number: int) -> bytes:
    result = bytearray()
    while number > 127:
        result.append(number & 127 | 128)
        number >>= 7
    return bytes([*result, number])


def encode(fields: dict[int, int | bytes]) -> bytes:
    """A protobuf message with these values by field number."""
    parts = []
    for number, value in fields.items():
        if isinstance(value, int):
            parts += [varint(number << 3), varint(value)]
        else:
            parts += [varint(number << 3 | 2), varint(len(value)), value]
    return b"".join(parts)


def decode(message: bytes | memoryview) -> Fields:
    """The values of a protobuf message by field number. etcd's API has no fields of fixed size."""
    view = memoryview(message)
    position = 0

    def next_varint() -> int:
        nonlocal position
        number = shift = 0
        while True:
            number |= (view[position] & 127) << shift
            shift += 7
            position += 1
            if view[position - 1] < 128:
                return number

    fields: Fields = collections.defaultdict(list)
    while position < len(view):
        tag = next_varint()
        value = next_varint()
        if tag & 7 == 0:
            fields[tag >> 3].append(value)
        else:
            fields[tag >> 3].append(view[position:position + value])
            position += value
    return fields


def prefix_range(prefix: bytes) -> dict[int, int | bytes]:
    return {1: prefix, 2: prefix[:-1] + bytes([prefix[-1] + 1])}


def revision_of(response: bytes) -> int:
    return int(decode(decode(response)[1][0])[3][0])


class Client:
    def __init__(self, url: str) -> None:
        self.url = url
        options = {"grpc.max_receive_message_length": -1, "grpc.enable_http_proxy": 0,
                   "grpc.initial_reconnect_backoff_ms": 200, "grpc.max_reconnect_backoff_ms": 200}
        self.channel = grpc.insecure_channel(url.removeprefix("http://"), list(options.items()))

    def _call(self, method: str, fields: dict[int, int | bytes]) -> int:
        call = self.channel.unary_unary("/etcdserverpb.KV/" + method)
        return revision_of(call(encode(fields), timeout=SECONDS_MAX))

    def revision(self, *, is_local: bool = False) -> int:
        """The store's revision, or 0 if the member does not serve."""
        try:
            return self._call("Range", {1: b"none", 7: is_local})
        except grpc.RpcError:
            return 0

    def put(self, key: bytes, value: bytes) -> int:
        return self._call("Put", {1: key, 2: value})

    def put_all(self, keys: Sequence[bytes], value: bytes, *, at_once: int) -> None:
        """Writes the keys in transactions of `at_once` puts."""
        call = self.channel.unary_unary("/etcdserverpb.KV/Txn")
        for start in range(0, len(keys), at_once):
            puts = (encode({1: key, 2: value}) for key in keys[start:start + at_once])
            call(b"".join(encode({2: encode({2: put})}) for put in puts), timeout=SECONDS_MAX)

    def delete_prefix(self, prefix: bytes) -> int:
        return self._call("DeleteRange", prefix_range(prefix))

    def compact(self, revision: int) -> None:
        self._call("Compact", {1: revision, 2: True})


class Watch:
    """A stream with a watcher for each prefix, from its start revision on. The watchers want previous values."""

    def __init__(self, client: Client, starts: Iterable[tuple[bytes, int]]) -> None:
        self._closed = threading.Event()
        call = client.channel.stream_stream("/etcdserverpb.Watch/Watch")
        self._responses = call(self._requests(starts), timeout=SECONDS_MAX)

    def _requests(self, starts: Iterable[tuple[bytes, int]]) -> Iterator[bytes]:
        for prefix, revision in starts:
            yield encode({1: encode(prefix_range(prefix) | {3: revision, 6: True})})
        self._closed.wait()

    def receive(self, *, created: int = 0, events: int = 0) -> int:
        """Waits for so many confirmations and events, and returns the size of the responses."""
        size = 0
        while created > 0 or events > 0:
            response = next(self._responses)
            fields = decode(response)
            if fields[4]:
                raise Failure("a watcher was canceled")
            created -= len(fields[3])
            events -= len(fields[11])
            size += len(response)
        return size

    def revisions(self) -> Iterator[int]:
        """Yields the revision of each event."""
        for response in self._responses:
            fields = decode(response)
            if fields[4]:
                raise Failure("a watcher was canceled")
            for event in fields[11]:
                yield decode(decode(event)[2][0])[3][0]

    def close(self) -> None:
        self._responses.cancel()
        self._closed.set()

"""Traces the system calls of a cluster under load, and checks which threads touch files.

An event loop or a replica with peers touches no file. The log's thread reads none, and writes only whole blocks.
A trace cannot show accesses to the store's map, so the members also run with MARTLET_STRICT_READS=1.
"""
import contextlib
import json
import os
import re
import ssl
import subprocess
import tempfile
import unittest
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from server_process import ServerProcess, free_urls, url_flags
from waiting import eventually, until

BINARIES: Path = Path(os.environ.get("MARTLET_BIN", ".build/release")).resolve()
# With --daemonize the server stays the test's child. The contents of buffers are left out, but paths are complete.
STRACE: list[str] = ["strace", "--daemonize", "--follow-forks", "--seccomp-bpf", "--decode-fds=path",
                     "--decode-pids=comm", "--string-limit=0", "--trace=%file,%desc,msync,sync"]
WITHOUT_DISK: tuple[str, ...] = ("/proc/", "/sys/", "/dev/")


@dataclass(frozen=True)
class Call:
    thread: str
    name: str
    arguments: str

    @property
    def touches_file(self) -> bool:
        arguments = re.sub(r"AT_FDCWD<[^>]*>", "", self.arguments)
        paths = re.findall(r'<(/[^>]*)>', arguments) + re.findall(r'"([^"]*)"', arguments)
        return self.name in ("sync", "msync") or any(path and not path.startswith(WITHOUT_DISK) for path in paths)

    def writes_part_of_block(self, block_bytes: int) -> bool:
        if "write" not in self.name:
            return False
        extent = re.search(r", (\d+), (\d+)(\)| <unfinished)", self.arguments)
        return extent is None or int(extent[1]) % block_bytes != 0 or int(extent[2]) % block_bytes != 0


def calls_in(trace: Path) -> Iterator[Call]:
    # The last line may be incomplete, because strace outlives the server.
    for line in trace.read_text().split("\n")[:-1]:
        if match := re.match(r"\d+<(.*?)> +(\w+)\((.*)", line):
            yield Call(*match.groups())


def forbidden_calls(trace: Path) -> Iterator[Call]:
    block_bytes = min(os.statvfs(trace).f_bsize, os.sysconf("SC_PAGE_SIZE"))
    has_log_thread = False
    for call in calls_in(trace):
        has_log_thread = has_log_thread or call.thread == "martlet-log"
        if not call.touches_file:
            continue

        # Until its first peer, a member's replica writes the log itself.
        if call.thread == ("martlet-log" if has_log_thread else "martlet-replica"):
            reads = "read" in call.name or call.name in ("mmap", "getdents64")
            if reads or "/member/wal" not in call.arguments or call.writes_part_of_block(block_bytes):
                yield call
        elif call.thread.startswith(("NIO-ELT", "martlet-replica", "martlet-apply")):
            yield call


class Member:
    def __init__(self, directory: Path, name: str, urls: list[str], processes: contextlib.ExitStack) -> None:
        self.directory = directory
        self.name = name
        self.url, self.peer_url = (url.replace("http:", "https:") for url in urls)
        self.processes = processes
        self.starts = 0
        self.keys = directory / "first/pki"

    def start(self, *flags: str) -> None:
        self.starts += 1
        command = [*STRACE, f"--output={self.name}-{self.starts}.trace", str(BINARIES / "martlet"),
                   f"--name={self.name}", f"--data-dir={self.directory / self.name}",
                   *url_flags(self.url, self.peer_url), *flags]
        self.process = self.processes.enter_context(ServerProcess(
            command, self.directory / f"{self.name}.log", cwd=self.directory,
            env={**os.environ, "MARTLET_STRICT_READS": "1"}))

    def control(self, *arguments: str) -> str:
        """Runs martletctl until it succeeds, because a member may be starting, or an election under way."""
        def attempt() -> str:
            self.process.check()
            result = subprocess.run(
                [BINARIES / "martletctl", f"--endpoints={self.url}", f"--cacert={self.keys}/ca.crt",
                 f"--cert={self.keys}/client.crt", f"--key={self.keys}/client.key", *arguments],
                cwd=self.directory, stdin=subprocess.DEVNULL, capture_output=True, text=True)
            assert result.returncode == 0, result.stderr
            return result.stdout

        return str(eventually(attempt))

    def request(self, path: str, body: Any = None) -> None:
        """Reads the first line of a response, on a new connection."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.keys / "ca.crt")
        context.load_cert_chain(self.keys / "client.crt", self.keys / "client.key")
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
        with opener.open(self.url + path, None if body is None else json.dumps(body).encode(), timeout=60) as response:
            response.readline()

    def join(self, other: "Member") -> None:
        self.start("--join", other.control("token", "create").split()[-1])
        self.process.wait_until((self.directory / self.name / "member/pki/ca.key").exists, 180)

    def serve_clients(self) -> None:
        for size in (1, 600, 5000, 100_000):
            self.control("put", f"/registry/secrets/a/{size}", "v" * size, "--prev-kv")

        lease = self.control("lease", "grant", "3600").split()[1]
        for command in (f"lease keep-alive --once {lease}", "get --prefix /", "del /registry/secrets/a/1",
                        "endpoint status", "endpoint hashkv", "member list", "alarm list", "defrag",
                        f"snapshot save {self.name}.db", f"certificate issue client-of-{self.name}"):
            self.control(*command.split())

        for path in ("/version", "/health", "/livez", "/readyz", "/metrics", "/debug/vars", "/console/",
                     "/console/api/cluster"):
            eventually(self.request, path)
        watch = {"key": "AA==", "range_end": "AA==", "start_revision": 1, "prev_kv": True}
        eventually(self.request, "/v3/watch", {"create_request": watch})

    def reload_certificate(self) -> None:
        def is_reloaded() -> bool:
            self.request("/version")
            return "certificates were reloaded" in self.process.output()

        (self.directory / self.name / "member/pki/server.crt").touch()
        until(is_reloaded)


def run_cluster(directory: Path) -> None:
    urls = free_urls(6)
    with contextlib.ExitStack() as processes:
        first, second, third = (Member(directory, name, urls[index::3], processes)
                                for index, name in enumerate(["first", "second", "third"]))
        backups = f"--backup-to={directory}/backups"
        first.start("--cluster-init", backups)
        first.control("put", "alone", "1")
        second.join(first)
        third.join(first)

        third.control("get", "alone")
        third.process.stop(60)
        first.serve_clients()
        second.serve_clients()
        first.reload_certificate()

        # After a restart, only the log's files have the entries that the third member has missed.
        for member, flags in ((first, [backups]), (second, [])):
            member.process.stop(60)
            member.start(*flags)
        third.start()
        third.control("get", "alone")


class FileAccess(unittest.TestCase):
    def test_serving_threads_wait_for_no_file(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            run_cluster(Path(directory))
            traces = sorted(Path(directory).glob("*.trace"))
            forbidden = {f"{call.thread}: {call.name}({call.arguments}"
                         for trace in traces for call in forbidden_calls(trace)}
            calls = [call for trace in traces for call in calls_in(trace)]

        self.assertFalse(len(forbidden), "\n" + "\n".join(sorted(forbidden)))

        # The rules prove nothing unless the trace shows these threads and files under the expected names.
        threads = {call.thread for call in calls}
        on_files = {(call.thread, call.name) for call in calls if call.touches_file}
        self.assertTrue(any(thread.startswith("NIO-ELT") for thread in threads), threads)
        for expected in (("martlet-replica", "pwrite64"), ("martlet-log", "pwrite64"), ("martlet-catchup", "pread64")):
            self.assertIn(expected, on_files)

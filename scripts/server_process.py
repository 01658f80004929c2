"""The process of a member, or of a server beside it, for all tests and benchmarks in Python."""
import contextlib
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path


class Failure(Exception):
    """The test or the measurement cannot go on."""


def free_urls(count: int) -> list[str]:
    with contextlib.ExitStack() as stack:
        holders = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"http://127.0.0.1:{holder.getsockname()[1]}" for holder in holders]


def url_flags(client: str, peer: str) -> list[str]:
    return [f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
            f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]


class ServerProcess(subprocess.Popen[bytes]):
    """Appends its output to a log. A prefix of the command must become the server, as `nsenter` and `env` do."""

    def __init__(self, command: Sequence[str | Path], log: Path, *, env: Mapping[str, str] | None = None,
                 cwd: Path | None = None, start_new_session: bool = False) -> None:
        with log.open("ab") as file:
            self.log, self._log_start = log, file.tell()
            super().__init__(command, stdin=subprocess.DEVNULL, stdout=file, stderr=file, env=env, cwd=cwd,
                             start_new_session=start_new_session)

    def __exit__(self, *_: object) -> None:
        self.end()

    def output(self) -> str:
        """The log without what earlier processes wrote."""
        return self.log.read_bytes()[self._log_start:].decode(errors="replace")

    def check(self) -> None:
        if self.poll() is not None:
            raise Failure(f"{self.log.stem} has ended:\n{self.output()[-3000:]}")

    def wait_until(self, is_ready: Callable[[], bool], seconds: float) -> None:
        deadline = time.monotonic() + seconds
        while not is_ready():
            self.check()
            if time.monotonic() > deadline:
                raise Failure(f"{self.log.stem} is not ready after {seconds} s:\n{self.output()[-3000:]}")
            time.sleep(0.05)

    def stop(self, seconds: float | None = None, how: signal.Signals = signal.SIGTERM) -> int | None:
        """Returns the exit status, or None if the process outlasted the time and was killed."""
        self.send_signal(how)
        # A frozen process would not act on the signal.
        self.send_signal(signal.SIGCONT)
        try:
            return self.wait(seconds)
        except subprocess.TimeoutExpired:
            self.end()
            return None

    def end(self) -> None:
        self.kill()
        self.wait()

    def cpu_seconds(self) -> float:
        self.check()
        # The clock that clock_getcpuclockid(3) returns on Linux.
        return time.clock_gettime(~self.pid << 3 | 2)

    def resident_bytes(self) -> int:
        """All memory of the process: its heap, its code and libraries, and the mapped pages of its store."""
        return 1024 * int(Path(f"/proc/{self.pid}/status").read_text().split("VmRSS:")[1].split()[0])

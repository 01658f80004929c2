"""One machine of the test: its address, disk and clock, and the service manager that keeps its member running."""
import dataclasses
import glob
import http.client
import json
import os
import pathlib
import re
import signal
import ssl
import subprocess
import threading
import time
from collections.abc import Callable
from typing import Any, TypeVar

from server_process import ServerProcess

from .excuses import STOPPING, May
from .network import Port

# No wait ends by time unless the test fails, so the limit can suit a busy machine.
PATIENCE_SECONDS = 90
# The service manager gives a member up that has ended this often in a row.
EXITS_MAX = 4
# A member repairs itself this often in a day.
REPAIRS_MAX = 3
REPAIR_BEGINS = re.compile('"msg":"(repairing the store|recovering: )')

Result = TypeVar("Result")


class Violation(Exception):
    """The programs have broken a promise."""


def wait(condition: Callable[[], Result | None], failure: str | Callable[[], str]) -> Result:
    """Returns the first result of `condition` that is true."""
    end = time.monotonic() + PATIENCE_SECONDS
    while not (result := condition()):
        if time.monotonic() > end:
            raise Violation(failure if isinstance(failure, str) else failure())
        time.sleep(0.15)
    return result


@dataclasses.dataclass(frozen=True)
class Programs:
    server: pathlib.Path
    client: pathlib.Path


class Disk:
    """A file system in memory at `path`. Its files stay in `device` while it is not mounted there."""

    def __init__(self, path: pathlib.Path) -> None:
        self.path = path
        self.device = path.with_suffix(".device")
        self.is_mounted = False
        self.path.mkdir()
        self.device.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2g,mode=700", "life", self.device], check=True)
        self.mount()

    def mount(self) -> None:
        subprocess.run(["mount", "--bind", self.device, self.path], check=True)
        self.is_mounted = True

    def unmount(self) -> None:
        subprocess.run(["umount", "--lazy", self.path], check=True)
        self.is_mounted = False

    def set_full(self, is_full: bool) -> None:
        # The kernel refuses a size below what is used, and a member may write between the two calls.
        def resize() -> bool:
            usage = os.statvfs(self.device)
            size = max(1, usage.f_blocks - usage.f_bfree) * usage.f_frsize if is_full else "2g"
            command = ["mount", "-o", f"remount,size={size}", str(self.device)]
            return subprocess.run(command, capture_output=True).returncode == 0

        wait(resize, f"the test cannot resize {self.device}")

    def set_read_only(self, is_read_only: bool) -> None:
        subprocess.run(["mount", "-o", f"remount,bind,{'ro' if is_read_only else 'rw'}", self.path], check=True)

    def discard(self) -> None:
        if self.is_mounted:
            self.unmount()
        subprocess.run(["umount", "--lazy", self.device], check=True)


class Host:
    def __init__(self, name: str, address: str, work: pathlib.Path, programs: Programs, has_tls: bool) -> None:
        self.name = name
        self.port = Port(name, work, address)
        self.programs = programs
        self.scheme = "https" if has_tls else "http"
        self.tls: ssl.SSLContext | None = None
        self.disk = Disk(work / name)
        self.folder = self.disk.path / "member"
        self.log = work / f"{name}.log"
        self.log.touch()
        self.clock = work / f"{name}.clock"
        self.settings = {"name": name, "data-dir": str(self.disk.path)}
        # The operator knows this, and some advice depends on it.
        self.has_lost_disk = False
        self.is_store_only = False
        # The exits in a row, and all of them.
        self.exits = 0
        self.exit_count = 0
        # What the events of this step allow the member.
        self.excuse = May.NOTHING
        # The steps in which the member may have repaired itself.
        self.mishaps = 0
        # Damage may be found many steps later. This has the inode of each damaged file.
        self.harmed: dict[pathlib.Path, int] = {}
        self.violation: str | None = None
        self._judged_bytes = 0
        self._process: ServerProcess | None = None
        self._lock = threading.RLock()

    @property
    def address(self) -> str:
        return self.port.address

    @property
    def client_url(self) -> str:
        return f"{self.scheme}://{self.address}:2379"

    @property
    def peer_url(self) -> str:
        return f"{self.scheme}://{self.address}:2380"

    @property
    def metrics_url(self) -> str:
        return f"http://{self.address}:2381"

    @property
    def is_running(self) -> bool:
        return self._process is not None

    @property
    def has_failed(self) -> bool:
        return self.exits >= EXITS_MAX

    @property
    def is_recovering(self) -> bool:
        return (self.folder / "wal/recovering").exists()

    def start(self) -> None:
        with self._lock:
            self.exits = 0
            if not self._process:
                self._spawn()

    def start_and_open(self) -> None:
        """Returns when the member has decided how to start, for which it needs no quorum."""
        offset = self.log.stat().st_size
        self.start()
        wait(lambda: self.has_failed or "opened the data directory" in self.said(offset), f"{self.name} does not start")

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        with self._lock:
            self._note_exit()
            process, self._process = self._process, None
            self.exits = 0
        if not process:
            return
        if (status := process.stop(PATIENCE_SECONDS, how)) is None:
            raise Violation(f"{self.name} does not stop")
        if status != -how:
            self._judge_exit(status, was_asked=True)

    def kill(self) -> None:
        self.stop(signal.SIGKILL)

    def restart(self) -> None:
        self.stop()
        self.start()

    def send(self, what: signal.Signals) -> None:
        with self._lock:
            if self._process:
                self._process.send_signal(what)

    def supervise(self) -> None:
        """Starts a member again that has ended by itself."""
        with self._lock:
            if self._note_exit() and not self.has_failed:
                self._spawn()

    def end_step(self) -> None:
        """Checks that the member has repaired nothing without a cause, and ends its excuses."""
        text = self.said(self._judged_bytes)
        self._judged_bytes = self.log.stat().st_size
        if repair := next(filter(REPAIR_BEGINS.search, text.splitlines()), None):
            if May.REPAIR not in self.excuse:
                raise Violation(f"{self.name} has repaired sound files: {repair}")
        self.mishaps += May.REPAIR in self.excuse
        self.excuse = May.NOTHING
        self.harmed = {path: number for path, number in self.harmed.items() if inode(path) == number}

    def lose_disk(self) -> None:
        """Notes that the member's next start finds an empty directory. The operator knows that it founds no new CA."""
        self.has_lost_disk = True
        self.settings.pop("cluster-init", None)

    def said(self, offset: int = 0) -> str:
        with open(self.log, "rb") as log:
            log.seek(offset)
            return log.read().decode(errors="replace")

    def _note_exit(self) -> bool:
        if not self._process or (status := self._process.poll()) is None:
            return False
        self._judge_exit(status, was_asked=False)
        self._process = None
        self.exits += 1
        self.exit_count += 1
        return True

    def _judge_exit(self, status: int, was_asked: bool) -> None:
        # A member that was removed ends in good order, so its last line does not say why.
        line = self.last_line() if status else "\n".join(self.said().splitlines()[-6:])
        if "damage" in line and any(inode(path) == number for path, number in list(self.harmed.items())):
            # The operator restores only a member that is alone.
            self.excuse |= May.EXIT | May.REPAIR | May.NEED_RESTORE
        if f"repaired {REPAIRS_MAX} times" in line and May.REPAIR in self.excuse and self.mishaps >= REPAIRS_MAX:
            self.excuse |= May.NEED_REBUILD | May.NEED_ACCEPTED_LOSS
        if status < 0:
            self.violation = self.violation or f"{self.name} has crashed with {signal.Signals(-status).name}: {line}"
        elif (status or not was_asked) and not self.excuse & (May.EXIT | STOPPING):
            self.violation = self.violation or f"{self.name} has ended without need: {line}"

    def set_clock(self, offset_seconds: int) -> None:
        """A member follows this clock if it was set at its start."""
        draft = self.clock.with_suffix(".draft")
        draft.write_text(f"{offset_seconds:+d}\n")
        draft.replace(self.clock)

    def last_line(self) -> str:
        line = self.said(max(0, self.log.stat().st_size - 20_000)).rstrip().rpartition("\n")[2]
        try:
            entry = json.loads(line)
        except ValueError:
            return line
        return ": ".join(str(entry[field]) for field in ("msg", "error") if field in entry)

    def fetch(self, path: str, body: dict[str, Any] | None = None, seconds: float = 3) -> bytes | None:
        """The body of a successful answer."""
        if self.scheme == "http":
            connection = http.client.HTTPConnection(self.address, 2379, timeout=seconds)
        else:
            connection = http.client.HTTPSConnection(self.address, 2379, timeout=seconds, context=self.tls)
        try:
            connection.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body))
            answer = connection.getresponse()
            return answer.read() if answer.status == 200 else None
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()

    def call(self, method: str, body: dict[str, Any], seconds: float = 3) -> Any:
        """The answer of the JSON gateway, or None after any failure."""
        answer = self.fetch(f"/v3/{method}", body, seconds)
        return json.loads(answer) if answer else None

    def revision(self) -> int:
        """The revision of a linearizable read, or 0 if the member serves none."""
        answer = self.call("kv/range", {"key": "AA=="})
        return int(answer["header"]["revision"]) if answer else 0

    def _spawn(self) -> None:
        flags = {
            "listen-client-urls": self.client_url,
            "advertise-client-urls": self.client_url,
            "listen-peer-urls": self.peer_url,
            "initial-advertise-peer-urls": self.peer_url,
            "listen-metrics-urls": self.metrics_url,
        } | self.settings
        environment = dict(os.environ)
        if self.clock.exists():
            environment |= {
                "LD_PRELOAD": faketime_library(),
                "FAKETIME_TIMESTAMP_FILE": str(self.clock),
                "FAKETIME_CACHE_DURATION": "1",
                "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            }
        command = [str(self.programs.server), *(f"--{name}={value}" for name, value in flags.items())]
        self._process = ServerProcess([*self.port.prefix, *command], self.log, env=environment)


def inode(path: pathlib.Path) -> int:
    try:
        return path.stat().st_ino
    except OSError:
        return 0


def faketime_library() -> str:
    for path in glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1"):
        return path
    raise SystemExit("the life test needs the package libfaketime")

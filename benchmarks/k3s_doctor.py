"""The timer of `martletctl doctor`, for bench-kubernetes."""
import re
import threading
from pathlib import Path

from control_planes import ROOT, Store, run
from server_process import Failure

UNITS = ROOT / "manifests/deploy/systemd"
# The command's files are below /var/lib and /run. Each member stands for a host, and has folders of its own.
ON_HOST = 'mount --bind "$1" /var/lib && mount --bind "$2" /run/martlet-doctor && shift 2 && exec "$@"'


def setting(unit: str, pattern: str) -> str:
    found = re.search(f"^{pattern}$", (UNITS / unit).read_text(), re.M)
    if not found:
        raise Failure(f"{unit} has no line {pattern}")
    return found[1]


class DoctorTimer:
    """Runs the command of the packaged unit for one member, as often as its timer does, until `stop`."""

    def __init__(self, store: Store, index: int, memory: Path) -> None:
        self.seconds = 60 * int(setting("martlet-doctor.timer", r"OnUnitInactiveSec=(\d+)min"))
        self.stopped = threading.Event()
        self.failure: Failure | None = None
        card = store.disks[index].folder / "var-lib"
        for folder in (card, memory, Path("/run/martlet-doctor")):
            folder.mkdir(exist_ok=True)
        self.command = ["unshare", "--mount", "sh", "-c", ON_HOST, "sh", card, memory, store.martletctl,
                        *setting("martlet-doctor.service", r"ExecStart=\S+ (.*)").split(), *store.client_flags(index)]
        self.thread = threading.Thread(target=self.loop)
        self.thread.start()

    def loop(self) -> None:
        while not self.stopped.wait(self.seconds):
            try:
                run(*self.command)
            except Failure as failure:
                self.failure = failure

    def check(self) -> None:
        if self.failure:
            raise self.failure

    def stop(self) -> None:
        self.stopped.set()
        self.thread.join()

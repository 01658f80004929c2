"""Three members on block devices that can stall or become slow, for bench-stalls."""
import contextlib
import signal
import sys
from collections.abc import Iterator
from pathlib import Path

import image_server
from control_planes import Disk, Store, launch, run
from k3s_timers import JOINED_TIMERS, Cluster
from server_process import Failure


class StallingDisk(Disk):
    def attach(self, image: Path, cleanup: contextlib.ExitStack) -> Path:
        served = image.with_suffix(".served")
        served.touch()
        command = [sys.executable, image_server.__file__, str(image), str(served)]
        self.server = launch(command, image.with_suffix(".disk-log"), image.parent)
        cleanup.callback(self.server.end)

        self.server.wait_until(lambda: "ready" in self.server.output(), 60)
        cleanup.callback(run, "umount", "--lazy", served)
        return served

    @contextlib.contextmanager
    def stalled(self) -> Iterator[None]:
        """The device completes no read, write or flush."""
        self.server.send_signal(signal.SIGSTOP)
        try:
            yield
            waiting = Path(f"/sys/block/{self.name}/inflight").read_text().split()
            if waiting == ["0", "0"]:
                raise Failure(f"no request waits for the stalled disk of {self.folder.name}")
        finally:
            self.server.send_signal(signal.SIGCONT)

    @contextlib.contextmanager
    def slowed(self) -> Iterator[None]:
        self.server.send_signal(signal.SIGUSR1)
        try:
            yield
        finally:
            self.server.send_signal(signal.SIGUSR2)


class StallingStore(Store):
    """Both etcd and Martlet get the timers that `martletctl join` sets."""

    def __init__(self, name: str, program: Path, martletctl: Path, folder: Path, cleanup: contextlib.ExitStack) -> None:
        self.devices: list[StallingDisk] = []
        super().__init__(name, program, 3, 12000, None, martletctl, folder, cleanup)
        self.more_flags = JOINED_TIMERS.flags()

    def create_disk(self, folder: Path, cleanup: contextlib.ExitStack) -> Disk:
        self.devices.append(StallingDisk(folder, cleanup))
        return self.devices[-1]

    def leader(self) -> int:
        return Cluster(self).leader()

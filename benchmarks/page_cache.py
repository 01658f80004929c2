"""Takes a member's files out of the page cache, for the benchmarks with slow disks."""
import ctypes
import os
from pathlib import Path

BLKIO: Path = Path("/sys/fs/cgroup/blkio")
SYS_PROCESS_MADVISE: int = 440
MADV_PAGEOUT: int = 21


def evict(path: Path, pid: int) -> None:
    """Drops a file that the process maps from the page cache, as the kernel does when other programs need memory."""
    with path.open("rb") as file, open(os.pidfd_open(pid), "rb") as process:
        os.fsync(file.fileno())
        for _ in range(3):
            for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
                if line.endswith(str(path.resolve())):
                    start, end = (int(address, 16) for address in line.split()[0].split("-"))
                    span = (ctypes.c_size_t * 2)(start, min(end - start, 1 << 30))
                    ctypes.CDLL(None).syscall(
                        SYS_PROCESS_MADVISE, process.fileno(), span, ctypes.c_size_t(1), MADV_PAGEOUT, 0)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

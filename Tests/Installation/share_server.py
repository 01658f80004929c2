"""A stand-in for a network share, on FUSE: share_server.py EXPORT MOUNT_POINT [OPTION...]. It prints `ready`.

    root_squash   Root counts as nobody. That is the default of Linux' NFS server.
    manage_gids   Only the caller's primary group counts. That is the default of Debian's /etc/nfs.conf. A real
                  server may still respect the groups of a user whose number it does not know.
    all_squash    Everybody counts as nobody.
    smb           The server has one account. The client shows and checks the owner and the modes of its mount options,
                  which are gid=, file_mode= and dir_mode=, and ignores changes of them.

The stand-in passes each call on to the export under the account that the server would use, so the kernel decides.
"""
import contextlib
import ctypes
import errno
import itertools
import os
import stat
import struct
import sys
from pathlib import Path

NOBODY = 65534
WRITE_BYTES_MAX = 1 << 17
OPEN_FLAGS = os.O_ACCMODE | os.O_EXCL | os.O_TRUNC
DIRECT_IO = 1
LIBC = ctypes.CDLL(None, use_errno=True)
# The requests of <linux/fuse.h>.
HEADER = struct.Struct("2I2Q4I")
OPERATIONS = {1: "lookup", 3: "getattr", 4: "setattr", 9: "mkdir", 10: "unlink", 11: "rmdir", 12: "rename", 14: "open",
              15: "read", 16: "write", 17: "statfs", 18: "release", 26: "init", 27: "opendir", 28: "readdir",
              29: "releasedir", 34: "access", 35: "create"}
WITHOUT_EFFECT, WITHOUT_ANSWER = {20, 25, 30, 38}, {2, 36, 42}


def child(folder: bytes, names: bytes) -> bytes:
    return folder + b"/" + names.partition(b"\0")[0]


class Share:
    """Each operation gets the path of its node and the request's body, and returns the body of its answer."""

    def __init__(self, options: dict[str, str]) -> None:
        self.options = options
        self.paths = {1: b"."}
        self.nodes = {b".": 1}
        self.listings: dict[int, list[bytes]] = {}
        self.numbers = itertools.count(2)

    def become(self, user: int, group: int, process: int) -> None:
        LIBC.setfsuid(0)
        ids = [user, group]
        if "manage_gids" not in self.options:
            with contextlib.suppress(OSError):
                line = Path(f"/proc/{process}/status").read_text().partition("Groups:")[2].partition("\n")[0]
                ids += map(int, line.split())
        if "all_squash" in self.options or "smb" in self.options:
            ids = [NOBODY, NOBODY]
        if "root_squash" in self.options:
            ids = [number or NOBODY for number in ids]
        os.setgroups(ids[2:])
        LIBC.setfsgid(ids[1])
        LIBC.setfsuid(ids[0])

    def attributes(self, path: bytes) -> bytes:
        about = os.lstat(path)
        mode, user, group = about.st_mode, about.st_uid, about.st_gid
        if "smb" in self.options:
            shown = self.options.get("dir_mode" if stat.S_ISDIR(mode) else "file_mode", "0755")
            mode, user, group = stat.S_IFMT(mode) | int(shown, 8), 0, int(self.options.get("gid", "0"))
        return struct.pack("6Q10I", about.st_ino, about.st_size, about.st_blocks, *[int(about.st_mtime)] * 3, 0, 0, 0,
                           mode, about.st_nlink, user, group, 0, 4096, 0)

    def entry(self, path: bytes) -> bytes:
        attributes = self.attributes(path)
        node = self.nodes.setdefault(path, next(self.numbers))
        self.paths[node] = path
        return struct.pack("4Q2I", node, 0, 0, 0, 0, 0) + attributes

    def init(self, _path: bytes, _body: bytes) -> bytes:
        return struct.pack("4I2H2I2HI28x", 7, 31, 0, 1 << 5, 16, 12, WRITE_BYTES_MAX, 1, 32, 0, 0)

    def lookup(self, path: bytes, body: bytes) -> bytes:
        return self.entry(child(path, body))

    def getattr(self, path: bytes, _body: bytes) -> bytes:
        return bytes(16) + self.attributes(path)

    def setattr(self, path: bytes, body: bytes) -> bytes:
        valid, size, mode, user, group = struct.unpack_from("I12xQ44xI4x2I", body)
        if valid & 6 and "smb" not in self.options:
            os.chown(path, user if valid & 2 else -1, group if valid & 4 else -1)
        if valid & 1 and "smb" not in self.options:
            os.chmod(path, stat.S_IMODE(mode))
        if valid & 8:
            os.truncate(path, size)
        return self.getattr(path, body)

    def access(self, path: bytes, body: bytes) -> bytes:
        faccessat2, working_folder, effective_ids = 439, -100, 0x200
        if LIBC.syscall(faccessat2, working_folder, path, struct.unpack_from("I", body)[0], effective_ids):
            raise OSError(ctypes.get_errno(), "access")
        return b""

    def mkdir(self, path: bytes, body: bytes) -> bytes:
        os.mkdir(child(path, body[8:]), struct.unpack_from("I", body)[0])
        return self.lookup(path, body[8:])

    def unlink(self, path: bytes, body: bytes) -> bytes:
        os.unlink(child(path, body))
        self.nodes.pop(child(path, body), None)
        return b""

    def rmdir(self, path: bytes, body: bytes) -> bytes:
        os.rmdir(child(path, body))
        self.nodes.pop(child(path, body), None)
        return b""

    def rename(self, path: bytes, body: bytes) -> bytes:
        old = child(path, body[8:])
        new = child(self.paths[struct.unpack_from("Q", body)[0]], body[8:].partition(b"\0")[2])
        os.rename(old, new)
        self.nodes[new] = self.nodes.pop(old)
        self.paths[self.nodes[new]] = new
        return b""

    def open(self, path: bytes, body: bytes) -> bytes:
        return struct.pack("Q2I", os.open(path, struct.unpack_from("I", body)[0] & OPEN_FLAGS), DIRECT_IO, 0)

    def create(self, path: bytes, body: bytes) -> bytes:
        flags, mode = struct.unpack_from("2I", body)
        file = os.open(child(path, body[16:]), flags & OPEN_FLAGS | os.O_CREAT, stat.S_IMODE(mode))
        return self.lookup(path, body[16:]) + struct.pack("Q2I", file, DIRECT_IO, 0)

    def read(self, _path: bytes, body: bytes) -> bytes:
        file, offset, count = struct.unpack_from("2QI", body)
        return os.pread(file, count, offset)

    def write(self, _path: bytes, body: bytes) -> bytes:
        file, offset = struct.unpack_from("2Q", body)
        return struct.pack("2I", os.pwrite(file, body[40:], offset), 0)

    def release(self, _path: bytes, body: bytes) -> bytes:
        os.close(struct.unpack_from("Q", body)[0])
        return b""

    def statfs(self, _path: bytes, _body: bytes) -> bytes:
        disk = os.statvfs(".")
        return struct.pack("5Q3I28x", disk.f_blocks, disk.f_bfree, disk.f_bavail, disk.f_files, disk.f_ffree,
                           disk.f_bsize, 255, disk.f_frsize)

    def opendir(self, path: bytes, _body: bytes) -> bytes:
        handle = next(self.numbers)
        self.listings[handle] = os.listdir(path)
        return struct.pack("Q2I", handle, 0, 0)

    def readdir(self, _path: bytes, body: bytes) -> bytes:
        handle, offset, count = struct.unpack_from("2QI", body)
        answer = b""
        for position, name in enumerate(self.listings[handle][offset:], offset + 1):
            item = struct.pack("2Q2I", position, position, len(name), 0) + name + bytes(-len(name) % 8)
            if len(answer) + len(item) > count:
                break
            answer += item
        return answer

    def releasedir(self, _path: bytes, body: bytes) -> bytes:
        del self.listings[struct.unpack_from("Q", body)[0]]
        return b""

    def serve(self, request: bytes) -> bytes | None:
        _, code, unique, node, user, group, process, _ = HEADER.unpack_from(request)
        if code in WITHOUT_ANSWER:
            return None
        answer, status = b"", 0 if code in OPERATIONS or code in WITHOUT_EFFECT else -errno.ENOSYS
        if code in OPERATIONS:
            self.become(user, group, process)
            try:
                answer = getattr(self, OPERATIONS[code])(self.paths.get(node, b""), request[HEADER.size:])
            except OSError as error:
                status = -(error.errno or errno.EIO)
        return struct.pack("IiQ", 16 + len(answer), status, unique) + answer


def main(export: str, mount_point: str, *words: str) -> None:
    options = {name: value for name, _, value in (word.partition("=") for word in words)}
    device = os.open("/dev/fuse", os.O_RDWR)
    kind, checks = (b"fuse.cifs", ",default_permissions") if "smb" in options else (b"fuse.nfs", "")
    settings = f"fd={device},rootmode=40000,user_id=0,group_id=0,allow_other{checks}"
    if LIBC.mount(b"nas:/export", mount_point.encode(), kind, 0, settings.encode()):
        sys.exit(f"cannot mount {mount_point}: {os.strerror(ctypes.get_errno())}")
    os.chdir(export)
    os.umask(0)
    share = Share(options)
    print("ready", flush=True)
    while True:
        # A caller that was killed takes its request with it.
        with contextlib.suppress(FileNotFoundError):
            if answer := share.serve(os.read(device, WRITE_BYTES_MAX + 4096)):
                os.write(device, answer)


if __name__ == "__main__":
    main(*sys.argv[1:])

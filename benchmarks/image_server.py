"""Serves a disk image through FUSE, for a loop device: image_server.py IMAGE MOUNT_POINT. It prints `ready`.

The loop device completes no request while this process is stopped. Unlike a throttle, that also holds back flushes and
the file system's metadata. SIGUSR1 makes each flush slow, and SIGUSR2 makes it fast again.
"""
import ctypes
import errno
import os
import signal
import stat
import struct
import sys
import time

SLOW_FLUSH_SECONDS = 0.2
PAGE_BYTES, WRITE_BYTES_MAX = 4096, 128 << 10

# The numbers and layouts are those of <linux/fuse.h>, in version 7.22.
FORGET, GETATTR, OPEN, READ, WRITE, STATFS, FSYNC, INIT, INTERRUPT, BATCH_FORGET = 2, 3, 14, 15, 16, 17, 20, 26, 36, 42
BIG_WRITES, DIRECT_IO = 1 << 5, 1
REQUEST_HEADER, RESPONSE_HEADER = struct.Struct("=4xIQ24x"), struct.Struct("=IiQ")
TRANSFER = struct.Struct("=8xQI20x")


class ImageServer:
    def __init__(self, image: str, mount_point: str) -> None:
        self.image = os.open(image, os.O_RDWR)
        self.kernel = os.open("/dev/fuse", os.O_RDWR)
        self.is_slow = False

        options = f"fd={self.kernel},rootmode={stat.S_IFREG:o},user_id=0,group_id=0,allow_other,default_permissions"
        if ctypes.CDLL(None, use_errno=True).mount(b"image", mount_point.encode(), b"fuse", 0, options.encode()):
            raise OSError(ctypes.get_errno(), f"cannot mount {mount_point}")

    def change_speed(self, number: int, _: object) -> None:
        self.is_slow = number == signal.SIGUSR1

    def serve(self) -> None:
        while True:
            request = os.read(self.kernel, WRITE_BYTES_MAX + PAGE_BYTES)
            operation, identifier = REQUEST_HEADER.unpack_from(request)
            if operation in (FORGET, INTERRUPT, BATCH_FORGET):
                continue

            try:
                body, code = self.respond(operation, request[REQUEST_HEADER.size:]), 0
            except OSError as error:
                body, code = b"", error.errno or errno.EIO
            os.write(self.kernel, RESPONSE_HEADER.pack(RESPONSE_HEADER.size + len(body), -code, identifier) + body)

    def respond(self, operation: int, arguments: bytes) -> bytes:
        if operation == READ:
            offset, size = TRANSFER.unpack_from(arguments)
            return os.pread(self.image, size, offset)
        if operation == WRITE:
            offset, _ = TRANSFER.unpack_from(arguments)
            return struct.pack("=I4x", os.pwrite(self.image, arguments[TRANSFER.size:], offset))
        if operation == FSYNC:
            # The image is not synced, because the disk below it would make all members slow at the same moments.
            if self.is_slow:
                time.sleep(SLOW_FLUSH_SECONDS)
            return b""

        if operation == INIT:
            return struct.pack("=II4xI4xI", 7, 22, BIG_WRITES, WRITE_BYTES_MAX)
        if operation == GETATTR:
            valid_seconds, inode, links = 86400, 1, 1
            size = os.fstat(self.image).st_size
            return struct.pack("=Q8xQQ44xII20x", valid_seconds, inode, size, stat.S_IFREG | 0o600, links)
        if operation == OPEN:
            return struct.pack("=8xI4x", DIRECT_IO)
        if operation == STATFS:
            return struct.pack("=40xI36x", PAGE_BYTES)
        raise OSError(errno.ENOSYS, "a loop device works without this request")


if __name__ == "__main__":
    server = ImageServer(*sys.argv[1:])
    signal.signal(signal.SIGUSR1, server.change_speed)
    signal.signal(signal.SIGUSR2, server.change_speed)
    print("ready", flush=True)
    server.serve()

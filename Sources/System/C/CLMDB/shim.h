// LMDB, and a wrapper for fallocate, which the C library declares only with _GNU_SOURCE.
#ifndef MARTLET_CLMDB_H
#define MARTLET_CLMDB_H

#include <errno.h>
#include <limits.h>
#include <lmdb.h>
#include <stdint.h>
#include <sys/types.h>
#include <unistd.h>

// Copied from <fcntl.h>, because a header in a module cannot define _GNU_SOURCE early enough.
int fallocate(int fd, int mode, off_t offset, off_t length);

/// Gives the space of whole blocks of the file back to the file system; they read as zeros, and the file keeps its
/// length. A negative result is the negated error number.
static inline int martlet_punch_hole(int fd, int64_t offset, int64_t length) {
    // FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE
    const int mode = 0x02 | 0x01;
    int result;
    do result = fallocate(fd, mode, (off_t)offset, (off_t)length);
    while (result != 0 && errno == EINTR);
    return result == 0 ? 0 : -errno;
}

#endif

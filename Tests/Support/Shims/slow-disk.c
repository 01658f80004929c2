// Preloaded by tests, this library delays syncs and writes. The file that MARTLET_TEST_SLOW_DISK names has both delays
// in microseconds, and then a text. If that is not empty, only files whose paths contain it are slow. The library
// sleeps in short steps, so that a shorter delay has an effect at once.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/types.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static volatile uint32_t *times;

__attribute__((constructor)) static void start(void) {
    const char *path = getenv("MARTLET_TEST_SLOW_DISK");
    int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0) return;
    void *map = mmap(0, 4096, PROT_READ, MAP_SHARED, file, 0);
    if (map != MAP_FAILED) times = map;
    close(file);
}

static int is_slow(int file) {
    const char *part = (const char *)(times + 2);
    if (!*part) return 1;

    char link[32], path[1024] = {0};
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, part);
}

static void wait_for(int which, int file) {
    uint64_t waited = 0;
    int saved = errno;
    while (times && waited < times[which] && is_slow(file)) {
        uint64_t left = times[which] - waited, piece = left < 10000 ? left : 10000;
        struct timespec pause = {0, (long)piece * 1000};
        nanosleep(&pause, 0);
        waited += piece;
    }
    errno = saved;
}

// The calls' parameters hide this. It stands in for the descriptor that `msync` lacks.
static const int file = -1;

#define BEFORE(which, type, name, parameters, arguments) \
    type name parameters { \
        static type (*next) parameters; \
        if (!next) next = (type (*) parameters)dlsym(RTLD_NEXT, #name); \
        wait_for(which, file); \
        return next arguments; \
    }

BEFORE(0, int, fsync, (int file), (file))
BEFORE(0, int, fdatasync, (int file), (file))
BEFORE(0, int, msync, (void *address, size_t size, int flags), (address, size, flags))
BEFORE(0, int, sync_file_range, (int file, off64_t from, off64_t size, unsigned flags), (file, from, size, flags))
BEFORE(1, ssize_t, pwrite, (int file, const void *bytes, size_t size, off_t at), (file, bytes, size, at))
BEFORE(1, ssize_t, pwrite64, (int file, const void *bytes, size_t size, off64_t at), (file, bytes, size, at))
BEFORE(1, ssize_t, pwritev, (int file, const struct iovec *parts, int count, off_t at), (file, parts, count, at))
BEFORE(1, ssize_t, pwritev64, (int file, const struct iovec *parts, int count, off64_t at), (file, parts, count, at))

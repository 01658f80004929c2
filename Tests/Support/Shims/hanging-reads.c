// Preloaded by tests, this library makes reads of the store hang, as a page fault on a stalled disk does. While the
// file named by MARTLET_TEST_HANGING_READS and the process ID exists, every large copy out of LMDB's map waits. A
// waiting thread shows "hanging" in place of "martlet" in its name.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/types.h>
#include <unistd.h>

enum { MAP_BYTES_MIN = 1 << 30, COPY_BYTES_MIN = 1000, NAME_BYTES = 16, PREFIX_BYTES = 7 };

static volatile uintptr_t map_start, map_bytes;

#define MAP(name) \
    void *name(void *address, size_t size, int protection, int flags, int file, off64_t offset) { \
        static void *(*next)(void *, size_t, int, int, int, off64_t); \
        if (!next) next = (void *(*)(void *, size_t, int, int, int, off64_t))dlsym(RTLD_NEXT, #name); \
        void *map = next(address, size, protection, flags, file, offset); \
        if (file >= 0 && size >= MAP_BYTES_MIN && map != (void *)-1) map_start = (uintptr_t)map, map_bytes = size; \
        return map; \
    }

MAP(mmap)
MAP(mmap64)

static void hang(void) {
    const char *prefix = getenv("MARTLET_TEST_HANGING_READS");
    if (!prefix) return;
    int saved = errno;
    char path[4096], name[NAME_BYTES] = {0}, shown[2 * NAME_BYTES];
    snprintf(path, sizeof path, "%s%d", prefix, getpid());
    if (access(path, F_OK) == 0) {
        prctl(PR_GET_NAME, name);
        snprintf(shown, sizeof shown, "hanging%s", name + PREFIX_BYTES);
        prctl(PR_SET_NAME, shown);
        while (access(path, F_OK) == 0) usleep(5000);
        prctl(PR_SET_NAME, name);
    }
    errno = saved;
}

#define COPY(name) \
    void *name(void *target, const void *source, size_t size) { \
        static void *(*next)(void *, const void *, size_t); \
        if (!next) next = (void *(*)(void *, const void *, size_t))dlsym(RTLD_NEXT, "memmove"); \
        if (size >= COPY_BYTES_MIN && (uintptr_t)source - map_start < map_bytes) hang(); \
        return next(target, source, size); \
    }

COPY(memcpy)
COPY(memmove)

// A library for LD_PRELOAD. The monotonic clock is seven hours ahead as soon as the file exists that the variable
// MARTLET_TEST_LATER names.
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    const char *path = getenv("MARTLET_TEST_LATER");
    if (syscall(SYS_clock_gettime, clock, now) != 0) return -1;
    if (clock == CLOCK_MONOTONIC && path != NULL && access(path, F_OK) == 0) now->tv_sec += 7 * 3600;
    return 0;
}

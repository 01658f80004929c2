// A library for LD_PRELOAD that gives one process a wrong clock and a bad folder for backups. Files in the folder
// MARTLET_TEST_FAULTS switch the faults on:
//
//   clock   seconds that time() adds
//   room    the number of files that fit into a folder named "place"; writes to more fail with ENOSPC
//   hangs   writes to that folder wait, and create the file "waiting"
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static int open_fault(const char *name, int flags) {
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", getenv("MARTLET_TEST_FAULTS"), name);
    return open(path, flags | O_CLOEXEC, 0600);
}

static bool read_fault(const char *name, long *number) {
    char text[32] = "";
    int file = open_fault(name, O_RDONLY);
    if (file < 0) return false;
    *number = read(file, text, sizeof text - 1) > 0 ? atol(text) : 0;
    close(file);
    return true;
}

static long count_files(const char *folder) {
    long count = 0;
    DIR *listing = opendir(folder);
    if (!listing) return 0;
    for (struct dirent *entry; (entry = readdir(listing));) count += entry->d_name[0] != '.';
    closedir(listing);
    return count;
}

time_t time(time_t *result) {
    struct timespec now;
    long offset = 0;
    clock_gettime(CLOCK_REALTIME, &now);
    read_fault("clock", &offset);
    if (result) *result = now.tv_sec + offset;
    return now.tv_sec + offset;
}

ssize_t pwrite(int file, const void *bytes, size_t count, off_t offset) {
    char link[40], path[4096] = "", *place;
    long number;
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) > 0 && (place = strstr(path, "/place/"))) {
        place[strlen("/place")] = 0;
        while (read_fault("hangs", &number)) {
            close(open_fault("waiting", O_WRONLY | O_CREAT));
            usleep(20000);
        }
        if (read_fault("room", &number) && count_files(path) > number) {
            errno = ENOSPC;
            return -1;
        }
    }
    return ((ssize_t (*)(int, const void *, size_t, off_t))dlsym(RTLD_NEXT, "pwrite"))(file, bytes, count, offset);
}

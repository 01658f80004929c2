// Loaded with LD_PRELOAD, this makes a process's event loops wake up 30 ms late, as on a machine under load.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <sys/epoll.h>
#include <unistd.h>

int epoll_wait(int descriptor, struct epoll_event *events, int count, int timeout) {
    int (*real)(int, struct epoll_event *, int, int) = dlsym(RTLD_NEXT, "epoll_wait");
    int result = real(descriptor, events, count, timeout);
    int error = errno;
    if (timeout != 0) usleep(30000);
    errno = error;
    return result;
}

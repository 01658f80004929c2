// Stands in for functions that Swift's runtime libraries refer to. The Makefile links it into the release programs, where
// --wrap=NAME leads every call of NAME to __wrap_NAME.
#define _GNU_SOURCE
#include <complex.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// glibc 2.35 has new versions of these two. The absolute value of a complex number is the same function.
float __wrap_hypotf(float x, float y) { return cabsf(__builtin_complex(x, y)); }
double __wrap_hypot(double x, double y) { return cabs(__builtin_complex(x, y)); }

// std::condition_variable::wait, which GCC 12's library has in a new version. The old one differs only for cancelled threads.
void old_wait(void *variable, void *lock);
#define WAIT "_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE"
__asm__(".symver old_wait, " WAIT "@GLIBCXX_3.4.11");
void wrapped_wait(void *variable, void *lock) __asm__("__wrap_" WAIT);
void wrapped_wait(void *variable, void *lock) { old_wait(variable, lock); }

// While tasks wait for a thread, libdispatch opens /proc/TID/stat of its threads each second, and traps if that fails: without
// /proc, or when the process has used up its file descriptors. It does accept a failed read, and then counts the thread as
// blocked. So it gets a descriptor that no file can have.
int __real_open(const char *path, int flags, ...);
int __wrap_open(const char *path, int flags, ...) {
    va_list arguments;
    va_start(arguments, flags);
    mode_t mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    int descriptor = __real_open(path, flags, mode);
    if (descriptor >= 0 || flags != (O_RDONLY | O_NONBLOCK) || strncmp(path, "/proc/", 6) != 0) return descriptor;
    return strcmp(path + 6 + strspn(path + 6, "0123456789"), "/stat") == 0 ? INT_MAX : descriptor;
}

// The runtime of the cross build was compiled for newer C and C++ libraries. The number parsers of glibc 2.38 differ only in
// accepting the prefix 0b.
#ifdef CROSS_BUILD
long __isoc23_strtol(const char *text, char **end, int base) { return strtol(text, end, base); }
long long __isoc23_strtoll(const char *text, char **end, int base) { return strtoll(text, end, base); }
unsigned long __isoc23_strtoul(const char *text, char **end, int base) { return strtoul(text, end, base); }
unsigned long long __isoc23_strtoull(const char *text, char **end, int base) { return strtoull(text, end, base); }

int __isoc23_sscanf(const char *text, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    int count = vsscanf(text, format, arguments);
    va_end(arguments);
    return count;
}

size_t strlcpy(char *to, const char *from, size_t capacity) {
    size_t length = strlen(from);
    if (capacity > 0) {
        size_t count = length < capacity ? length : capacity - 1;
        memcpy(to, from, count);
        to[count] = 0;
    }
    return length;
}

size_t strlcat(char *to, const char *from, size_t capacity) {
    size_t length = strnlen(to, capacity);
    return length + strlcpy(to + length, from, capacity - length);
}

// std::__glibcxx_assert_fail
void _ZSt21__glibcxx_assert_failPKciS0_S0_(const char *file, int line, const char *function, const char *condition) {
    if (file && condition) fprintf(stderr, "%s:%d: assertion failed: %s\n", file, line, condition);
    abort();
}

// std::ios_base_library_init, which <iostream> refers to and nothing calls.
void _ZSt21ios_base_library_initv(void) {}
#endif

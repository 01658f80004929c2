// Access to a memory-mapped file raises SIGBUS if the file was truncated or its disk fails. This handler reports the
// file's name. It calls only functions that are safe in a signal handler: see signal-safety(7).
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "CPlatform.h"

#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

static const char *marker_path;

// A line of /proc/self/maps: START-END PERMISSIONS OFFSET DEVICE INODE PATH.
struct map_line {
    char text[4096 + 128];
    size_t count;
};

static uintptr_t parse_hexadecimal(const char **text) {
    uintptr_t value = 0;
    for (;; (*text)++) {
        char c = **text;
        if (c >= '0' && c <= '9') value = value << 4 | (uintptr_t)(c - '0');
        else if (c >= 'a' && c <= 'f') value = value << 4 | (uintptr_t)(c - 'a' + 10);
        else return value;
    }
}

// The path in the line if the line's range has the address, else NULL.
static const char *path_at(const struct map_line *line, uintptr_t address) {
    const char *text = line->text;
    uintptr_t start = parse_hexadecimal(&text);
    if (*text != '-') return NULL;
    text++;
    uintptr_t end = parse_hexadecimal(&text);
    return address >= start && address < end ? strchr(text, '/') : NULL;
}

static void write_text(const char *text, size_t count) {
    while (count > 0) {
        ssize_t n = write(STDERR_FILENO, text, count);
        if (n <= 0) return;
        text += n;
        count -= (size_t)n;
    }
}

static void name_file(uintptr_t address) {
    static struct map_line line;
    static char buffer[4096];
    int fd = open("/proc/self/maps", O_RDONLY | O_CLOEXEC);
    if (fd < 0) return;
    ssize_t n;
    while ((n = read(fd, buffer, sizeof buffer)) > 0) {
        for (ssize_t i = 0; i < n; i++) {
            if (buffer[i] != '\n') {
                if (line.count < sizeof line.text - 1) line.text[line.count++] = buffer[i];
                continue;
            }
            line.text[line.count] = 0;
            const char *path = path_at(&line, address);
            line.count = 0;
            if (path == NULL) continue;
            // LMDB's lock file holds no data. A write to it faults when its disk is full.
            if (marker_path != NULL && strstr(path, "/db-lock") == NULL)
                (void)open(marker_path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
            static const char before[] = "martlet: fatal: the file ";
            static const char after[] =
                " was cut off or cannot be read while it is in use: check the disk, then start again; if the file is "
                "damaged, the start says what to do\n";
            write_text(before, sizeof before - 1);
            write_text(path, strlen(path));
            write_text(after, sizeof after - 1);
            _exit(1);
        }
    }
    close(fd);
}

static void handle_bus_error(int number, siginfo_t *info, void *context) {
    (void)context;
    // Only the first thread reports the fault. The others wait for the process to end.
    static int is_taken = 0;
    if (__atomic_exchange_n(&is_taken, 1, __ATOMIC_ACQ_REL)) {
        for (;;) pause();
    }
    name_file((uintptr_t)info->si_addr);
    // The address is in no mapped file. The fault repeats with the default handler, which ends the process.
    signal(number, SIG_DFL);
}

void martlet_name_files_in_faults(const char *marker) {
    marker_path = strdup(marker);
    struct sigaction action;
    memset(&action, 0, sizeof action);
    action.sa_sigaction = handle_bus_error;
    action.sa_flags = SA_SIGINFO;
    sigemptyset(&action.sa_mask);
    sigaction(SIGBUS, &action, NULL);
}

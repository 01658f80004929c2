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
#include <time.h>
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

// Writes `digits` decimal digits that end before `end`.
static void put_digits(char *end, int digits, long value) {
    for (; digits > 0; digits--, value /= 10) *--end = (char)('0' + value % 10);
}

// Sets the digits of a time in the form 0000-00-00T00:00:00.000000. gmtime_r(3) is not safe in a signal handler.
static void put_time(char *text) {
    struct timespec now = {0, 0};
    clock_gettime(CLOCK_REALTIME, &now);
    long days = now.tv_sec / 86400, seconds = now.tv_sec % 86400, year = 1970, month = 0;
    for (;;) {
        static const int lengths[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
        int is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
        int length = lengths[month] + (month == 1 && is_leap);
        if (days < length) break;
        days -= length;
        month = (month + 1) % 12;
        year += month == 0;
    }
    put_digits(text + 4, 4, year);
    put_digits(text + 7, 2, month + 1);
    put_digits(text + 10, 2, days + 1);
    put_digits(text + 13, 2, seconds / 3600);
    put_digits(text + 16, 2, seconds / 60 % 60);
    put_digits(text + 19, 2, seconds % 60);
    put_digits(text + 26, 6, now.tv_nsec / 1000);
}

// Writes a record in the JSON of the log, in one piece.
static void write_record(const char *path) {
    static char record[2 * sizeof(struct map_line) + 512];
    char *time = stpcpy(record, "{\"level\":\"fatal\",\"ts\":\"");
    char *end = stpcpy(time, "0000-00-00T00:00:00.000000Z\",\"caller\":\"CPlatform/faults.c\",\"msg\":\"the file ");
    put_time(time);
    for (; *path != 0; path++) {
        if (*path == '"' || *path == '\\') *end++ = '\\';
        *end++ = (unsigned char)*path < 0x20 ? '?' : *path;
    }
    end = stpcpy(end, " was cut off or cannot be read while it is in use: check the disk, then start again; if the file "
                      "is damaged, the start says what to do\"}\n");
    write_text(record, (size_t)(end - record));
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
            write_record(path);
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

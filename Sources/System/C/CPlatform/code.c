// Locks the code of the process in memory. Under memory pressure the kernel evicts a program's pages like any other
// cached file, and the next heartbeat would wait for a busy disk.
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "CPlatform.h"

#include <errno.h>
#include <link.h>
#include <sys/mman.h>

// The sanitizers would object to reads between two variables.
__attribute__((no_sanitize("address", "thread"))) static void touch(const volatile char *byte) { (void)*byte; }

// mlockall is no option: it would also lock the store's map. A plain mlock would copy every writable page, so the
// pages are locked as they are read. All are read now, or the first call of a new kind would wait for its code.
static int lock_segments(struct dl_phdr_info *object, size_t size, void *failure) {
    (void)size;
    for (int index = 0; index < object->dlpi_phnum; index++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[index];
        if (segment->p_type != PT_LOAD || segment->p_filesz == 0) continue;
        const char *start = (const char *)(object->dlpi_addr + segment->p_vaddr);
        if (mlock2(start, segment->p_filesz, MLOCK_ONFAULT) != 0) {
            if (*(int *)failure == 0) *(int *)failure = errno;
            continue;
        }
        for (size_t offset = 0; offset < segment->p_filesz; offset += 4096) touch(start + offset);
        touch(start + segment->p_filesz - 1);
    }
    return 0;
}

int martlet_lock_code(void) {
    int failure = 0;
    dl_iterate_phdr(lock_segments, &failure);
    return failure;
}

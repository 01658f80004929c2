// Locks the code of the process in memory. Under memory pressure the kernel evicts a program's pages like any other
// cached file, and the next heartbeat would wait for a busy disk.
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "CPlatform.h"

#include <errno.h>
#include <link.h>
#include <sys/mman.h>

// mlockall is no option: it would also lock the store's map. Nor is MLOCK_ONFAULT: the first call of a new kind, or the
// first election, would read its code from the disk.
static int lock_segments(struct dl_phdr_info *object, size_t size, void *failure) {
    (void)size;
    for (int index = 0; index < object->dlpi_phnum; index++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[index];
        if (segment->p_type != PT_LOAD || segment->p_filesz == 0) continue;
        const void *start = (const void *)(object->dlpi_addr + segment->p_vaddr);
        if (mlock(start, segment->p_filesz) != 0 && *(int *)failure == 0) *(int *)failure = errno;
    }
    return 0;
}

int martlet_lock_code(void) {
    int failure = 0;
    dl_iterate_phdr(lock_segments, &failure);
    return failure;
}

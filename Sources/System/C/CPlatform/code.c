// Locks the code of the process in memory. Under memory pressure the kernel evicts a program's pages like any other
// cached file, and the next heartbeat would wait for a busy disk.
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include "CPlatform.h"

#include <errno.h>
#include <link.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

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

// Unlocks the whole pages between two addresses, and drops them from the process. It does so only within a read-only
// segment, whose pages the kernel reads from the file again if they are needed after all.
static void release(const struct dl_phdr_info *object, uintptr_t start, uintptr_t end) {
    uintptr_t page_mask = (uintptr_t)sysconf(_SC_PAGESIZE) - 1;
    start = (start + page_mask) & ~page_mask;
    end &= ~page_mask;
    if (start >= end) return;

    for (int index = 0; index < object->dlpi_phnum; index++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[index];
        if (segment->p_type != PT_LOAD || segment->p_flags != PF_R) continue;

        uintptr_t base = object->dlpi_addr + segment->p_vaddr;
        if (start < base || end > base + segment->p_filesz) continue;
        if (munlock((void *)start, end - start) == 0) madvise((void *)start, end - start, MADV_DONTNEED);
    }
}

// The loader has applied the relocations of data before `main`. Those of functions stay, because it may apply them at
// a function's first call. glibc has made the addresses in the dynamic section absolute.
static void release_relocations(const struct dl_phdr_info *object, const ElfW(Dyn) *entry) {
    uintptr_t start = 0;
    uintptr_t size = 0;
    uintptr_t functions = 0;
    for (; entry->d_tag != DT_NULL; entry++) {
        if (entry->d_tag == DT_RELA) start = entry->d_un.d_ptr;
        if (entry->d_tag == DT_RELASZ) size = entry->d_un.d_val;
        if (entry->d_tag == DT_JMPREL) functions = entry->d_un.d_ptr;
    }

    int includes_functions = functions >= start && functions < start + size;
    release(object, start, includes_functions ? functions : start + size);
}

// The section .eh_frame_hdr, with the encodings that linkers use (Linux Standard Base, "Exception Frames").
struct unwind_index {
    uint8_t version_and_encodings[4];
    // The start of .eh_frame, relative to this field.
    int32_t frames;
    uint32_t count;
    // Both addresses are relative to the start of the index.
    struct {
        int32_t code;
        int32_t frame;
    } entries[];
};

// Swift's errors do not unwind the stack, so only the backtrace of a crash reads these tables.
static void release_unwind_tables(const struct dl_phdr_info *object, const struct unwind_index *index, size_t size) {
    static const uint8_t known[4] = {1, 0x1b, 0x03, 0x3b};
    if (size < sizeof *index || memcmp(index->version_and_encodings, known, sizeof known) != 0) return;
    if (index->count > (size - sizeof *index) / sizeof index->entries[0]) return;

    uintptr_t first_frame = (uintptr_t)&index->frames + (intptr_t)index->frames;
    uintptr_t last_frame = first_frame;
    for (uint32_t position = 0; position < index->count; position++) {
        uintptr_t frame = (uintptr_t)index + (intptr_t)index->entries[position].frame;
        if (frame > last_frame) last_frame = frame;
    }

    release(object, first_frame, last_frame);
    release(object, (uintptr_t)index, (uintptr_t)index + size);
}

// Releases the tables that a running server never reads.
static int release_tables(struct dl_phdr_info *object, size_t size, void *context) {
    (void)size;
    (void)context;
    for (int index = 0; index < object->dlpi_phnum; index++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[index];
        const void *start = (const void *)(object->dlpi_addr + segment->p_vaddr);
        if (segment->p_type == PT_DYNAMIC) release_relocations(object, start);
        if (segment->p_type == PT_GNU_EH_FRAME) release_unwind_tables(object, start, segment->p_filesz);
    }
    return 0;
}

int martlet_lock_code(void) {
    int failure = 0;
    dl_iterate_phdr(lock_segments, &failure);
    dl_iterate_phdr(release_tables, NULL);
    return failure;
}

// Functions that Swift lacks or runs slowly: CRC32C with the processor's instruction, and a few system calls whose
// names differ between C libraries.
#ifndef MARTLET_CSYSTEM_H
#define MARTLET_CSYSTEM_H

#include <stddef.h>
#include <stdint.h>

/// CRC-32C (Castagnoli, RFC 3720 appendix B.4) of `count` bytes, continuing from `crc` (0 to start).
/// The checksum covers `head` and then `bytes`. A pointer may be NULL if its count is 0.
uint32_t martlet_crc32c(uint32_t crc, const void *head, size_t head_count, const void *bytes, size_t count);

/// Prefetches the cache line at an address.
static inline void martlet_prefetch(const void *address) { __builtin_prefetch(address); }

// Files (files.c). A negative result is the negated error number; interrupted calls are repeated.
enum {
    MARTLET_OPEN_READ_ONLY = 0,
    MARTLET_OPEN_READ_WRITE = 1,
    MARTLET_OPEN_CREATE = 2,
    MARTLET_OPEN_CREATE_EXCLUSIVE = 3,
    MARTLET_OPEN_DIRECTORY = 4,
    /// For `martlet_read_device`.
    MARTLET_OPEN_DEVICE = 5,
};
/// Error numbers, which Swift sees under a different module in each C library.
int martlet_enospc(void);
int martlet_edquot(void);
int martlet_enoent(void);
int martlet_eexist(void);
int martlet_eio(void);
int martlet_ebadf(void);
int martlet_ewouldblock(void);
/// Writes the message for an error number, cut to `capacity` bytes including the terminating zero.
void martlet_error_text(int error, char *text, size_t capacity);
/// Opens with one of the modes above; new files get mode 0600.
int martlet_open(const char *path, int mode);
int martlet_close(int fd);
/// Reads `count` bytes, or fewer at the end of the file. Returns the number of bytes read.
int64_t martlet_read(int fd, void *bytes, size_t count, int64_t offset);
/// Like `martlet_read`, but past the page cache. Neither the buffer nor the range need be aligned.
int64_t martlet_read_device(int fd, void *bytes, size_t count, int64_t offset);
/// 1 if a read fails with this error number because the disk has lost the bytes, else 0.
int martlet_is_damage(int error);
/// Writes all of the bytes.
int martlet_write(int fd, const void *bytes, size_t count, int64_t offset);
int martlet_sync_data(int fd);
int martlet_sync_directory(const char *path);
/// Waits for the file's previous writeback, then starts writing its dirty pages. This makes nothing durable. It
/// shortens the later sync, and other files' syncs wait for at most one such writeback. Does nothing if the system has
/// no such call.
int martlet_begin_writeback(int fd);
/// Makes the file at least `size` bytes long, with room for all of them.
int martlet_preallocate(int fd, int64_t size);
int martlet_truncate(int fd, int64_t size);
int64_t martlet_descriptor_size(int fd);
/// The first offset from `offset` on that is not in a hole: INT64_MAX if there is none, `offset` if the file system cannot
/// tell. Moves the descriptor's position.
int64_t martlet_next_data(int fd, int64_t offset);
/// The first offset from `offset` on that is in a hole; INT64_MAX if the file system cannot tell. Moves the position too.
int64_t martlet_next_hole(int fd, int64_t offset);
int64_t martlet_path_size(const char *path);
/// Creates a directory with mode 0700. Succeeds if it already exists.
int martlet_create_directory(const char *path);
int martlet_rename(const char *from, const char *to);
/// Swaps two names in one step: -EINVAL or -ENOSYS where the system cannot.
int martlet_exchange(const char *first, const char *second);
/// 1 if something is mounted at the path, else 0.
int martlet_is_mount_point(const char *path);
/// The name of the path's file system if it reaches its disks over a network, else NULL.
const char *martlet_network_file_system(const char *path);
/// Asks a file system that copies on write to overwrite this empty file in place. Others ignore it.
void martlet_overwrite_in_place(int fd);
int martlet_remove(const char *path);
/// Calls `name` for each name in the directory, in no order.
int martlet_list(const char *path, void (*name)(void *context, const char *name), void *context);
/// Takes an exclusive lock without waiting. Returns -EWOULDBLOCK if the lock is already held.
int martlet_lock(int fd);
int martlet_free_bytes(const char *path, uint64_t *bytes);
int martlet_process_id(void);
/// Returns an ID of the calling thread that is unique among the running threads of this process.
uintptr_t martlet_thread(void);
uint64_t martlet_monotonic_nanoseconds(void);

/// Installs the handler that writes a last line of the log to standard error when the process crashes (faults.c).
void martlet_report_faults(const char *version, int uses_json);
/// If a mapped file is truncated or unreadable, that handler creates the file `marker`, names the mapped file, and exits
/// with code 1.
void martlet_name_files_in_faults(const char *marker);
/// Sends that line to a file too; NULL for standard output. Call it before `martlet_report_faults`.
void martlet_add_fault_output(const char *path);
/// Gives the calling thread a stack for the handler, without which an overflow of its own stack goes unreported.
void martlet_reserve_fault_stack(void);

/// The process's arguments as the kernel passed them, the program's name first (arguments.c).
int martlet_argument_count(void);
/// NULL for an index that is out of range.
const char *martlet_argument(int index);

/// Heap memory in use, bytes; -1 where the C library does not tell (memory.c).
int64_t martlet_heap_bytes_in_use(void);
/// Returns freed heap memory to the system. The result is 1 if any memory was released.
int martlet_heap_trim(void);
/// Keeps the pages of the program and its libraries in memory once they have been used. Returns 0, or the `errno` of
/// the first segment that could not be locked.
int martlet_lock_code(void);

/// Names the calling thread (at most 15 bytes count), for `top -H` and `perf`.
void martlet_set_thread_name(const char *name);

/// Sets and reads a flag of the calling thread: it serves others, and must not wait for the store's file.
void martlet_mark_serving_thread(void);
int martlet_is_serving_thread(void);

/// Sleeps while `*word` is `expected`, at most `nanoseconds` (UINT64_MAX: without limit); may return early.
void martlet_futex_wait(uint32_t *word, uint32_t expected, uint64_t nanoseconds);
/// Wakes one thread that sleeps on `word`.
void martlet_futex_wake(uint32_t *word);
/// An atomic store with release ordering, and an atomic load with acquire ordering.
void martlet_store_release(uint32_t *word, uint32_t value);
uint32_t martlet_load_acquire(const uint32_t *word);

/// Sends every runnable Swift task to `function` instead of libdispatch. `function` must have some thread call
/// `martlet_run_task`. Call this before the first task.
void martlet_take_over_tasks(void (*function)(void *task));
void martlet_run_task(void *task);

// Passwords (passwords.c). Both return 0, or -1 when the system's libcrypt refuses.
/// The buffer size in bytes for a setting or a hash, including the terminating zero.
enum { MARTLET_BCRYPT_CAPACITY = 64 };
/// Hashes a password. `setting` is what `martlet_bcrypt_setting` made, or a hash, whose salt and cost are used again.
int martlet_bcrypt(const char *password, const char *setting, char hash[MARTLET_BCRYPT_CAPACITY]);
/// Makes the setting of a new hash from 16 random bytes. The work doubles with each step of `cost`, 4 to 31.
int martlet_bcrypt_setting(int cost, const void *salt, char setting[MARTLET_BCRYPT_CAPACITY]);

#endif

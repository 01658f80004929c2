// CRC-32C. On x86-64 with SSE4.2 and on arm64 with the CRC extension, an instruction processes 8 bytes with a latency of
// up to 3 cycles. So three runs of bytes are processed in parallel, and a table combines their checksums. This works
// because a CRC is linear: the effect of appending `n` zeros depends only on the checksum so far. Other processors use a
// table of 256 entries.
#include "CPlatform.h"

#include <string.h>

#define POLYNOMIAL 0x82f63b78u  // reflected 0x1EDC6F41

// The lengths of a run in bytes. Three runs are processed in parallel.
#define LONG_RUN 4096
#define SHORT_RUN 256

static uint32_t table[256];
// The effect of a run of zeros on a checksum, for each byte of the checksum.
static uint32_t after_long_run[4][256];
static uint32_t after_short_run[4][256];

static void fill_zeros(uint32_t zeros[4][256], size_t run) {
    uint32_t bits[32];
    for (int bit = 0; bit < 32; bit++) {
        uint32_t c = (uint32_t)1 << bit;
        for (size_t i = 0; i < run; i++) c = table[c & 0xff] ^ (c >> 8);
        bits[bit] = c;
    }
    for (int place = 0; place < 4; place++)
        for (int byte = 0; byte < 256; byte++) {
            uint32_t c = 0;
            for (int bit = 0; bit < 8; bit++)
                if (byte >> bit & 1) c ^= bits[place * 8 + bit];
            zeros[place][byte] = c;
        }
}

__attribute__((constructor)) static void fill_tables(void) {
    for (uint32_t i = 0; i < 256; i++) {
        uint32_t c = i;
        for (int bit = 0; bit < 8; bit++) c = (c & 1) ? (c >> 1) ^ POLYNOMIAL : c >> 1;
        table[i] = c;
    }
    fill_zeros(after_long_run, LONG_RUN);
    fill_zeros(after_short_run, SHORT_RUN);
}

static uint32_t by_table(uint32_t crc, const uint8_t *p, size_t n) {
    while (n--) crc = table[(crc ^ *p++) & 0xff] ^ (crc >> 8);
    return crc;
}

#if defined(__x86_64__)
#include <nmmintrin.h>
#define FEATURE "sse4.2"
#define HAS_INSTRUCTION __builtin_cpu_supports("sse4.2")
#define CRC_64 _mm_crc32_u64
#define CRC_32 _mm_crc32_u32
#define CRC_16 _mm_crc32_u16
#define CRC_8 _mm_crc32_u8
#elif defined(__aarch64__) && defined(__linux__) && __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
#include <sys/auxv.h>
// The extension is optional in ARMv8.0, so the kernel is asked for it.
static int has_extension;
__attribute__((constructor)) static void find_extension(void) { has_extension = (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0; }
#define FEATURE "crc"
#define HAS_INSTRUCTION has_extension
#define CRC_64(c, word) __builtin_arm_crc32cd((uint32_t)(c), word)
#define CRC_32 __builtin_arm_crc32cw
#define CRC_16 __builtin_arm_crc32ch
#define CRC_8 __builtin_arm_crc32cb
#endif

#ifdef FEATURE
static uint32_t after_zeros(uint32_t zeros[4][256], uint32_t c) {
    return zeros[0][c & 0xff] ^ zeros[1][c >> 8 & 0xff] ^ zeros[2][c >> 16 & 0xff] ^ zeros[3][c >> 24];
}

// Continues the checksum over three runs of `run` bytes each. `run` must be a multiple of 8.
__attribute__((target(FEATURE))) static inline uint64_t three_runs(
    uint64_t c, const uint8_t *p, size_t run, uint32_t zeros[4][256]) {
    uint64_t second = 0, third = 0;
    for (size_t i = 0; i < run; i += 8) {
        uint64_t words[3];
        memcpy(&words[0], p + i, 8);
        memcpy(&words[1], p + run + i, 8);
        memcpy(&words[2], p + 2 * run + i, 8);
        c = CRC_64(c, words[0]);
        second = CRC_64(second, words[1]);
        third = CRC_64(third, words[2]);
    }
    c = after_zeros(zeros, (uint32_t)c) ^ second;
    return after_zeros(zeros, (uint32_t)c) ^ third;
}

__attribute__((target(FEATURE), always_inline)) static inline uint32_t one_run(
    uint64_t c, const uint8_t *p, size_t n) {
#pragma clang loop unroll(disable)
    while (n >= 8) {
        uint64_t word;
        memcpy(&word, p, 8);
        c = CRC_64(c, word);
        p += 8;
        n -= 8;
    }
    if (n & 4) {
        uint32_t word;
        memcpy(&word, p, 4);
        c = CRC_32((uint32_t)c, word);
        p += 4;
    }
    if (n & 2) {
        c = CRC_16((uint32_t)c, (uint16_t)(p[0] | p[1] << 8));
        p += 2;
    }
    return n & 1 ? CRC_8((uint32_t)c, *p) : (uint32_t)c;
}

__attribute__((target(FEATURE), noinline)) static uint32_t many_runs(uint64_t c, const uint8_t *p, size_t n) {
    for (; n >= 3 * LONG_RUN; p += 3 * LONG_RUN, n -= 3 * LONG_RUN) c = three_runs(c, p, LONG_RUN, after_long_run);
    for (; n >= 3 * SHORT_RUN; p += 3 * SHORT_RUN, n -= 3 * SHORT_RUN) c = three_runs(c, p, SHORT_RUN, after_short_run);
    return one_run(c, p, n);
}

__attribute__((target(FEATURE))) static uint32_t by_instruction(
    uint32_t crc, const void *head, size_t head_count, const void *bytes, size_t count) {
    crc = one_run(~crc, head, head_count);
    return ~(count < 3 * SHORT_RUN ? one_run(crc, bytes, count) : many_runs(crc, bytes, count));
}
#endif

uint32_t martlet_crc32c(uint32_t crc, const void *head, size_t head_count, const void *bytes, size_t count) {
#ifdef FEATURE
    if (HAS_INSTRUCTION) return by_instruction(crc, head, head_count, bytes, count);
#endif
    return ~by_table(by_table(~crc, head, head_count), bytes, count);
}

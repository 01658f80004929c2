// Heap statistics and trimming, where the C library supports them. glibc keeps freed memory until it is trimmed.
#include "CPlatform.h"
#include <features.h>
#include <malloc.h>

#if defined(__GLIBC__) && __GLIBC_PREREQ(2, 33)
int64_t martlet_heap_bytes_in_use(void) {
    struct mallinfo2 numbers = mallinfo2();
    return (int64_t)(numbers.uordblks + numbers.hblkhd);
}
int martlet_heap_trim(void) { return malloc_trim(0); }
#else
int64_t martlet_heap_bytes_in_use(void) { return -1; }
int martlet_heap_trim(void) { return 0; }
#endif

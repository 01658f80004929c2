// The process's arguments. Swift's own `CommandLine` finds them through /proc/self/maps: it has none where /proc cannot be
// read, and with some preloaded libraries. The GNU C library hands them to every constructor.
#include "CPlatform.h"

static int argument_count;
static char **arguments;

__attribute__((constructor)) static void keep_arguments(int count, char **values) {
    argument_count = count;
    arguments = values;
}

int martlet_argument_count(void) { return argument_count; }

const char *martlet_argument(int index) {
    return index >= 0 && index < argument_count ? arguments[index] : NULL;
}

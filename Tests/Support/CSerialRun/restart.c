#include "CSerialRun.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static bool has_argument(int count, char **arguments, const char *prefix) {
    for (int index = 1; index < count; index++) {
        if (strncmp(arguments[index], prefix, strlen(prefix)) == 0) return true;
    }
    return false;
}

bool martlet_runs_all_tests_at_once(int count, char **arguments) {
    bool has_chosen = has_argument(count, arguments, "--filter") || has_argument(count, arguments, "--parallel") ||
                      has_argument(count, arguments, "--no-parallel");
    return has_argument(count, arguments, "swift-testing") && !has_chosen;
}

// A manifest cannot pass arguments to its tests, so the binary starts itself again, before its main function.
__attribute__((constructor)) static void restart_serially(int count, char **arguments) {
    if (!martlet_runs_all_tests_at_once(count, arguments)) return;

    char *extended[count + 2];
    memcpy(extended, arguments, count * sizeof *arguments);
    extended[count] = "--no-parallel";
    extended[count + 1] = NULL;

    execvp(extended[0], extended);
    perror("cannot start the tests again");
    exit(1);
}

// Makes plain `swift test` run one test at a time. If all targets ran at once, the tests that compute would occupy every
// thread for minutes, and those that wait for sockets would time out. The Makefile runs the targets in groups instead.
#include <stdbool.h>

// Returns whether this command line starts Swift Testing on all tests at once, without having asked for that.
bool martlet_runs_all_tests_at_once(int count, char **arguments);

// The files of the console's page. C embeds them in the program, which Swift cannot do without Foundation or a plugin.
#pragma once
#include <stddef.h>

/// Returns the contents of a file and sets their length. Returns NULL for an unknown name.
const unsigned char *martlet_console_file(const char *name, size_t *count);

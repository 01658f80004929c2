#include <crypt.h>
#include <stdlib.h>
#include <string.h>

#include "CPlatform.h"

int martlet_bcrypt(const char *password, const char *setting, char hash[MARTLET_BCRYPT_CAPACITY]) {
    // The working memory is too large for a thread's stack.
    struct crypt_data *data = calloc(1, sizeof *data);
    if (data == NULL) return -1;
    const char *result = crypt_r(password, setting, data);
    int is_hash = result != NULL && result[0] == '$' && strlen(result) < MARTLET_BCRYPT_CAPACITY;
    if (is_hash) strcpy(hash, result);
    explicit_bzero(data, sizeof *data);
    free(data);
    return is_hash ? 0 : -1;
}

int martlet_bcrypt_setting(int cost, const void *salt, char setting[MARTLET_BCRYPT_CAPACITY]) {
    char *result = crypt_gensalt_rn("$2b$", (unsigned long)cost, salt, 16, setting, MARTLET_BCRYPT_CAPACITY);
    return result != NULL ? 0 : -1;
}

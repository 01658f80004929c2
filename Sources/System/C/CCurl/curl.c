#include "CCurl.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// The numbers of CURLOPT_* and CURLINFO_* belong to the ABI of libcurl.so.4. The build therefore needs no headers.
enum {
    LOW_SPEED_LIMIT = 19, LOW_SPEED_TIME = 20, NOPROGRESS = 43, POSTFIELDSIZE = 60, CONNECTTIMEOUT = 78, NOSIGNAL = 99,
    WRITEDATA = 10001, URL = 10002, ERRORBUFFER = 10010, POSTFIELDS = 10015, HTTPHEADER = 10023, HEADERDATA = 10029,
    CUSTOMREQUEST = 10036, XFERINFODATA = 10057, CAINFO = 10065, USERNAME = 10173, PASSWORD = 10174, AWS_SIGV4 = 10305,
    WRITEFUNCTION = 20011, HEADERFUNCTION = 20079, XFERINFOFUNCTION = 20219, RESPONSE_CODE = 0x200002,
};

/// Earlier versions do not sign the hash of the body as S3 requires.
static const unsigned version_min = 0x075700;
static const long connect_seconds = 30, bytes_per_second_min = 1024;

static struct {
    const struct { int age; const char *text; unsigned number; } *(*version_info)(int);
    void *(*easy_init)(void);
    void (*easy_reset)(void *);
    void (*easy_cleanup)(void *);
    int (*easy_setopt)(void *, int, ...);
    int (*easy_getinfo)(void *, int, ...);
    int (*easy_perform)(void *);
    const char *(*easy_strerror)(int);
    void *(*slist_append)(void *, const char *);
    void (*slist_free_all)(void *);
    bool is_loaded;
} curl;

static void load(void) {
    void *library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL);
#define FIND(name) (curl.name = dlsym(library, "curl_" #name))
    curl.is_loaded = library && FIND(version_info) && FIND(easy_init) && FIND(easy_reset) && FIND(easy_cleanup)
        && FIND(easy_setopt) && FIND(easy_getinfo) && FIND(easy_perform) && FIND(easy_strerror) && FIND(slist_append)
        && FIND(slist_free_all) && curl.version_info(0)->number >= version_min;
}

void *martlet_curl_open(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load);
    return curl.is_loaded ? curl.easy_init() : NULL;
}

void martlet_curl_close(void *session) { curl.easy_cleanup(session); }

static int progress(void *context, int64_t down_total, int64_t down, int64_t up_total, int64_t up) {
    const martlet_curl_request *request = context;
    return request->is_cancelled(request->context);
}

static void *header_list(const char *lines) {
    void *list = NULL;
    char *copy = strdup(lines), *rest = copy;
    while (rest) list = curl.slist_append(list, strsep(&rest, "\n"));
    free(copy);
    return list;
}

long martlet_curl_perform(void *session, const martlet_curl_request *request, char error[MARTLET_CURL_ERROR_CAPACITY]) {
    void *headers = header_list(request->headers);
    int result = 0;
    long status = 0;
    error[0] = 0;
#define SET(option, value) result = result ? result : curl.easy_setopt(session, option, value)
    SET(ERRORBUFFER, error);
    SET(NOSIGNAL, 1L);
    SET(CONNECTTIMEOUT, connect_seconds);
    SET(LOW_SPEED_TIME, request->stall_seconds);
    SET(LOW_SPEED_LIMIT, bytes_per_second_min);
    SET(URL, request->url);
    SET(CUSTOMREQUEST, request->method);
    SET(HTTPHEADER, headers);
    if (request->signing) {
        SET(AWS_SIGV4, request->signing);
        SET(USERNAME, request->key_id);
        SET(PASSWORD, request->secret);
    }
    if (request->ca_file[0]) SET(CAINFO, request->ca_file);
    if (strcmp(request->method, "PUT") == 0 || strcmp(request->method, "POST") == 0) {
        SET(POSTFIELDSIZE, (long)request->body_bytes);
        SET(POSTFIELDS, request->body_bytes ? request->body : "");
    }
    SET(HEADERFUNCTION, request->on_header);
    SET(HEADERDATA, request->context);
    SET(WRITEFUNCTION, request->on_body);
    SET(WRITEDATA, request->context);
    SET(XFERINFOFUNCTION, progress);
    SET(XFERINFODATA, request);
    SET(NOPROGRESS, 0L);
    if (result == 0) result = curl.easy_perform(session);
    if (result == 0) result = curl.easy_getinfo(session, RESPONSE_CODE, &status);
    if (result != 0 && !error[0]) snprintf(error, MARTLET_CURL_ERROR_CAPACITY, "%s", curl.easy_strerror(result));
    curl.easy_reset(session);
    curl.slist_free_all(headers);
    return status;
}

// Signed requests to S3 with libcurl. The library is loaded at run time, so that a server without backups to S3 neither
// needs it nor pays for its many dependencies. Swift cannot call its variadic functions.
#ifndef MARTLET_CCURL_H
#define MARTLET_CCURL_H

#include <stdbool.h>
#include <stddef.h>

enum { MARTLET_CURL_ERROR_CAPACITY = 256 };

typedef struct {
    const char *method;
    const char *url;
    /// Lines of the form `name: value`, separated by newlines.
    const char *headers;
    /// `aws:amz:REGION:s3`; NULL for a request without a signature.
    const char *signing;
    const char *key_id;
    const char *secret;
    /// Empty to use the system's certificate authorities.
    const char *ca_file;
    const void *body;
    size_t body_bytes;
    /// The request fails after this time below 1 KiB/s.
    long stall_seconds;
    void *context;
    /// Callbacks for each header line and each part of the response body. They return `count`, or 0 to fail.
    size_t (*on_header)(const char *bytes, size_t one, size_t count, void *context);
    size_t (*on_body)(const char *bytes, size_t one, size_t count, void *context);
    /// Polled about once a second.
    bool (*is_cancelled)(void *context);
} martlet_curl_request;

/// Loads libcurl, and returns a session that keeps its connections. NULL if version 7.87 or later is not installed.
void *martlet_curl_open(void);
void martlet_curl_close(void *session);
/// Blocks until the answer is complete. Returns its HTTP status, or 0 and the reason in `error`.
long martlet_curl_perform(void *session, const martlet_curl_request *request, char error[MARTLET_CURL_ERROR_CAPACITY]);

#endif

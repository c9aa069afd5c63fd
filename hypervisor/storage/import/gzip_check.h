// SPDX-License-Identifier: Apache-2.0
// Verifies the checksums and lengths of a gzip file, which libarchive ignores.
#pragma once

#include <stdbool.h>
#include <stddef.h>

#define ZLIB_CONST
#include <zlib.h>

// Starts as all zero. It lives as long as its process, so nothing frees it.
struct gzip_check {
    z_stream stream;
    enum { GZIP_AT_START, GZIP_IN_MEMBER, GZIP_AFTER_MEMBER, GZIP_DONE, GZIP_DAMAGED } state;
};

// Takes the file's bytes in order. Another kind of file passes, and so does padding at the end.
void gzip_check_add(struct gzip_check *check, const char *bytes, size_t length);
// Whether further bytes can change the result.
bool gzip_check_wants_more(const struct gzip_check *check);
// Whether a file that ends here is intact.
bool gzip_check_has_passed(const struct gzip_check *check);

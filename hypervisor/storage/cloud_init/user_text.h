// SPDX-License-Identifier: Apache-2.0
// Reads a small file as editors and shells on any system save it.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct text;

enum { USER_TEXT_BYTES_MAX = 1000000 };

struct user_text {
    char *bytes; // followed by a 0; the caller frees them
    size_t length;
    bool is_binary; // it has a 0 among its bytes, and is as it was in the file
};

// UTF-16 with a byte order mark becomes UTF-8, the mark is removed, and CRLF becomes LF. `file` may
// be a pipe. False with one sentence in `why`, and nothing to free.
bool user_text_read(struct user_text *text, const char *file, struct text *why);
// The same with another limit.
bool user_text_read_up_to(struct user_text *text, const char *file, size_t bytes_max,
                          struct text *why);

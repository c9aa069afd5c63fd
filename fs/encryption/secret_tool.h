// SPDX-License-Identifier: Apache-2.0
// Runs cryptsetup or clevis. Secrets pass only through files in memory (rule 149).
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct text;

#define SECRET_TOOL_FILE "/proc/self/fd/3"

struct secret_io {
    const char *input; // its standard input, or NULL
    const void *file;  // the content of SECRET_TOOL_FILE, or NULL
    size_t file_bytes;
    char **output; // gets what it has printed, for secret_free; or NULL
    int limit_ms;  // 0: none
};

// False, with its errors as a sentence in `why`, unless it exits 0.
bool secret_tool_run(const char *const *words, struct secret_io io, struct text *why);

// Wipes and frees a string, which may be NULL.
void secret_free(char **secret);
#define CLEANUP_SECRET __attribute__((cleanup(secret_free)))

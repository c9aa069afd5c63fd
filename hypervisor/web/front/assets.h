// SPDX-License-Identifier: Apache-2.0
// The files of the web console. They are read at the start, because the front can open no file.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct text;

struct asset {
    char *name, *bytes; // both terminated
    size_t length;
    const char *type;
    char tag[24]; // for ETag
};

// Empty when zeroed.
struct assets {
    struct asset *each;
    size_t count;
};

// The regular files of one directory. False with a sentence in `why`.
bool assets_load(struct assets *assets, const char *directory, struct text *why);
const struct asset *assets_find(const struct assets *assets, const char *name);
void assets_deinit(struct assets *assets);

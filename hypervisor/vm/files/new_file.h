// SPDX-License-Identifier: Apache-2.0
// A draft at a path that the administrator has named. On a file system without O_TMPFILE it has a
// hidden name, which SIGINT, SIGTERM and SIGHUP remove.
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "base/host/draft.h"

struct text;

struct new_file {
    int descriptor; // open for writing, with mode 0600
    struct draft draft;
    char name[NAME_MAX + 1];
    bool has_cleanup;
};

// Both return false with errno. Call new_file_close in any case. One at a time, and not inside
// signal_cleanup_begin.
bool new_file_open(struct new_file *file, const char *path);
// Unless it `replaces`, it fails with EEXIST if the name is taken.
bool new_file_publish(struct new_file *file, bool replaces);
// Discards a file that was not published.
void new_file_close(struct new_file *file);

// All three steps, for a name that must be free. False with one sentence in `why`, as `fill` has
// to.
bool new_file_write(const char *path, bool (*fill)(void *context, int file, struct text *why),
                    void *context, struct text *why);

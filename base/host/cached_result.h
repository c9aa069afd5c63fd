// SPDX-License-Identifier: Apache-2.0
// The result of work that is too slow to do on demand, or may hang on a stalled volume. It is kept
// in a file, and renewed by a detached process, at most one at a time. That process has none of
// the caller's descriptors. The lock is the file's name with ".lock".
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

struct json_object;

struct cached_result {
    const char *path;
    mode_t mode;
    // The least time between two runs. After a slow run it is 20 times as long as that run took,
    // up to five minutes. With 0 a run is always due.
    unsigned interval_s;
    // In the detached process. NULL: it failed, and the last result stays.
    struct json_object *(*produce)(const void *context);
    const void *context;
};

// Starts a run if one is due and none is in progress, and waits for it for at most `wait_ms`.
// Does nothing for a user who may not write the file. The caller has only one thread.
void cached_result_renew_if_due(const struct cached_result *cache, int wait_ms);
// Waits for a run in progress, and then runs the work in this process. False if that failed.
bool cached_result_renew(const struct cached_result *cache);
// The last result, for the caller to release, and its age. NULL if there is none.
struct json_object *cached_result_read(const struct cached_result *cache, uint64_t *age_s);

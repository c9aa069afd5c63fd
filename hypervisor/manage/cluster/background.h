// SPDX-License-Identifier: Apache-2.0
// Work in a child process, for calls that may hang on a stalled volume or a dead host. The child
// has no standard streams, so one that cannot be killed holds no pipe of the caller open.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/host/child.h"

struct json_object;

struct background {
    struct child child;
    int socket; // -1: it could not be started
};

// `work` runs in the child, and returns its result or NULL.
void background_begin(struct background *job, struct json_object *(*work)(const void *context),
                      const void *context);
// Whether it has ended by the deadline, in milliseconds of CLOCK_MONOTONIC.
bool background_wait(const struct background *job, uint64_t deadline_ms);
// The result, which is the caller's; NULL if there is none by the deadline. Ends the job.
struct json_object *background_end(struct background *job, uint64_t deadline_ms);
// All of it, waiting for at most `limit_ms`.
struct json_object *background_run(struct json_object *(*work)(const void *context),
                                   const void *context, uint64_t limit_ms);

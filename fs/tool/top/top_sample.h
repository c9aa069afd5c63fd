// SPDX-License-Identifier: Apache-2.0
// One look at the whole cluster for lunfs top. A sample is a JSON object:
//
//   "time_ms"
//   "nodes", "why"   the result of the question "activity"
//   "holders"        disks and locks as holders_list gives them, and waits with "how": "wait"
//   "error"          in place of the last three if the daemon gave no result
#pragma once

#include <limits.h>
#include <stdint.h>

#include "fs/client/file_names.h"
#include "fs/client/tool_target.h"

// Zeroed, with a target.
struct top_sampler {
    struct tool_target target;
    struct file_names names;
    struct json_object *searched; // the inodes of the last search, by number
    uint64_t searched_ms;
};

// Never NULL; the caller releases it. Can take seconds. It shares nothing with the sampler, so it
// may be handed to another thread.
struct json_object *top_sample_take(struct top_sampler *sampler);
void top_sampler_deinit(struct top_sampler *sampler);

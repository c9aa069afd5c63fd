// SPDX-License-Identifier: Apache-2.0
// Several requests of the control protocol as one. They run side by side, so that they share
// commits and lock messages, and each succeeds or fails by itself.
//
//   batch {"requests": [{"verb": ..., "arguments": {...}}, ...]}
//         "results": for each its result, or {"error": "a sentence"}
#pragma once

#include "fs/control/control_server.h"

// As `config->handle`, which it calls. -EINVAL: it is no list of at most CONTROL_BATCH_MAX
// requests; then none has run.
int control_batch_run(const struct control_server_config *config, struct json_object *arguments,
                      struct json_object *result, const char **why);

// SPDX-License-Identifier: Apache-2.0
// The options of `lunfs cluster`, which `lunvm cluster` accepts too and passes on.
#pragma once

#include <stdint.h>

#include "base/cli/cli.h"

struct text;

extern const struct cli_option cluster_common_options[], cluster_mount_options[],
    cluster_init_options[];

// The value of --timeout, or its default. False with a sentence in `why`.
bool cluster_options_timeout(const struct cli_call *call, uint64_t *timeout_ms, struct text *why);

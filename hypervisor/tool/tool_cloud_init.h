// SPDX-License-Identifier: Apache-2.0
// The cloud-init options of create, set and clone.
#pragma once

#include "base/cli/cli.h"
#include "hypervisor/storage/cloud_init/cloud_init.h"

extern const struct cli_option tool_cloud_init_options[];

// `wish` is empty at first. False with one sentence in `why`.
bool tool_cloud_init_parse(struct cloud_init_wish *wish, const struct cli_call *call,
                           struct text *why);
// The lines of `lunvm show`.
void tool_cloud_init_print(const struct vm *vm);

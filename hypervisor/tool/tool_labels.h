// SPDX-License-Identifier: Apache-2.0
// The options --folder, --tag and --untag, which `lunvm label`, `create` and `clone` share.
#pragma once

#include "base/cli/cli.h"
#include "hypervisor/operations/settings/labels.h"

extern const struct cli_option label_options[];

// `wish` is empty at first. False with one sentence in `why`.
bool tool_labels_parse(struct labels_wish *wish, const struct cli_call *call, struct text *why);
// The lines of `lunvm show`.
void tool_labels_print(const struct vm_labels *labels);

// SPDX-License-Identifier: Apache-2.0
// From the options of a new VM to its wish, for lunvm create, import, declare and run.
#pragma once

#include "hypervisor/operations/create/create.h"
#include "hypervisor/operations/create/new_defaults.h"
#include "hypervisor/tool/tool_options.h"

struct chosen_settings tool_create_chosen(const struct cli_call *call);
// Gives `wish` the settings and the disks as the options have them. It refers to `options`.
void tool_create_wish(const struct tool_options *options, struct create_wish *wish);
// The same with the defaults that depend on other options, the labels and cloud-init, and checks
// it all. `wish` has its `notes` and `imports`. False with one sentence in `why`.
bool tool_create_prepare(struct tool_options *options, struct create_wish *wish, struct text *why);
// A remark for each line of the wish's `notes`.
void tool_create_tell_notes(const char *lines, const struct remarks *remarks);
// Names the new VM in the command's event, and in the result of --json.
void tool_create_report(const struct create_result *result, bool is_done);

// SPDX-License-Identifier: Apache-2.0
// What commands do about a VM's engine: choosing it, and showing what it lacks. What
// returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/engine/engine.h"
#include "hypervisor/tool/tool_options.h"

struct json_object;

// For a new VM in `options->target`, unless the call names the engine. `is_windows` is what the
// caller knows of the guest; --os and an installation CD count too. Appends lines for the user to
// `notes`.
bool tool_engine_choose(struct tool_options *options, bool is_windows, struct text *notes,
                        struct text *why);

// Adds the array "lacks" with the abilities that the VM does not have, if there are any.
void tool_engine_add_lacks(struct json_object *object, const struct vm *vm);

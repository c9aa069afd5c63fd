// SPDX-License-Identifier: Apache-2.0
// The options --folder, --tag and --untag, which `lunvm label`, `create` and `clone` share, and
// what other subcommands do with a VM's labels.
#pragma once

#include "base/cli/cli.h"
#include "hypervisor/vm/vm_labels.h"

extern const struct cli_option label_options[];

// Makes the changes that the call asks for. False with one sentence in `why`.
bool label_options_apply(const struct cli_call *call, struct vm_labels *labels, struct text *why);
// Whether its values are valid, before anything is made.
bool label_options_check(const struct cli_call *call, struct text *why);
// For a VM that is being made in `partial`, and has its description: keeps the folder and tags that
// it has from an original, applies the call's, and drops the other labels.
bool label_options_begin(const struct cli_call *call, const char *partial, struct text *why);
// Before a rename: notes the time. On a full volume, only a VM without labels can be renamed.
bool vm_labels_note_rename(const struct vm *vm, struct text *why);
// The lines of `lunvm show`.
void vm_labels_print(const struct vm_labels *labels);

// SPDX-License-Identifier: Apache-2.0
// Replaces the whole description of a stopped VM by that in `file`. False with one sentence in
// `why`.
#pragma once

#include "hypervisor/vm/vm.h"

// Creates the directory `target` if necessary, and also repairs a VM whose vm.json is damaged.
// `revision` is NULL, or what its settings must still have.
bool define_run(const char *target, const char *file, const char *revision, struct text *why);
// `file` began as the description that `vm` has. Fails if the stored one is another by now.
bool define_edited(struct vm *vm, const char *file, struct text *why);

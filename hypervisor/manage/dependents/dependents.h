// SPDX-License-Identifier: Apache-2.0
// What is kept for a VM outside its directory. All of it names the VM's ID, so a command that is
// killed before it calls one of these leaves nothing that another VM could get: they only bring the
// hints up to date, and tidy up. Both can be repeated, and try every kind. False with the causes in
// `why`, which are a warning: the rename, move or deletion has happened.
#pragma once

#include <stdbool.h>

struct persistent_id;
struct text;
struct vm;

// The VM that was in `from` is now in `to`, on any volume. It may be running. `from` is
// absolute and has no links.
bool dependents_follow(const char *from, const char *to, bool skips_ha, struct text *why);
// The VM, which is still loaded, has been deleted. `id` was read before that.
bool dependents_drop(const struct vm *vm, const struct persistent_id *id, bool skips_ha,
                     struct text *why);

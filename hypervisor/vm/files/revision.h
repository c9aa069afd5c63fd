// SPDX-License-Identifier: Apache-2.0
// A revision keeps an edit from overwriting another one that its author has not seen. A
// revision is a digest of the content, so nothing is stored, and a change by another program or
// by hand counts too. The command compares it while it holds the lock that all such edits take.
#pragma once

#include "hypervisor/vm/vm.h"

struct json_object;

struct revision {
    char digits[17];
};

struct revision revision_of_text(const char *text);
// Releases `value`.
struct revision revision_of_json(struct json_object *value);
// Of all that vm.json says.
struct revision revision_of_settings(const struct vm *vm);

// True if `given` is NULL. Otherwise false, with a sentence in `why`, unless it is `current`.
// `what` is "the notes", for example, and `name` says whose.
bool revision_check(const char *given, struct revision current, const char *what, const char *name,
                    struct text *why);
// The same for the settings as they are stored now.
bool revision_check_stored(const char *given, const struct vm *vm, struct text *why);
// For an edit that cannot take the VM, because it may run. The descriptor that holds the lock is
// left in `lock`. Without a revision an edit goes on without it, as on a full volume.
bool revision_lock(const char *given, const struct vm *vm, int *lock, struct text *why);

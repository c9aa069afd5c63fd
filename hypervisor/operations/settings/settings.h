// SPDX-License-Identifier: Apache-2.0
// Changes the settings of a VM. A stopped VM is locked and changed. One that runs or is saved keeps
// its hardware: if the wish allows, it changes the description of the next boot, and the difference
// is stored as pending.
#pragma once

#include "hypervisor/operations/settings/alter.h"

struct settings_result {
    struct json_object *pending; // the caller's vm_pending_list; NULL if all was applied at once
};

// False with one sentence in `why`.
bool settings_apply(struct vm *vm, const struct settings_wish *wish, struct settings_result *result,
                    const struct remarks *remarks, struct text *why);

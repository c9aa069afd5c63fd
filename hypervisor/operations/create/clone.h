// SPDX-License-Identifier: Apache-2.0
// A clone's files share their blocks with those of the original, as of one moment. If the original
// runs, the clone boots as after a power failure. A linked clone gets the saved state too.
#pragma once

#include "hypervisor/operations/create/create.h"

struct clone_wish {
    const char *target; // the directory
    bool is_linked;
    struct cloud_init_wish cloud_init;
    struct labels_wish labels;
};

// False with one sentence in `why`.
bool clone_run(struct vm *vm, const struct clone_wish *wish, struct create_result *result,
               const struct remarks *remarks, struct text *why);

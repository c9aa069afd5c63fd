// SPDX-License-Identifier: Apache-2.0
// Live migrations under the placement rules, of which Pacemaker is told afterwards
// (hypervisor/manage/ha/protection.h). What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/operations/power/memory_copy.h"

// What the migrations of one command share.
struct migration {
    struct copy_wish wish;
    bool skips_ha;
    struct stop_request *stop; // cancels them; may be NULL
    const struct remarks *remarks;
};

// Of that VM, and of those that a rule keeps with it.
bool migration_run(const struct vm *vm, const char *host, const struct migration *migration,
                   struct text *why);

// For a caller that has an inventory, and checks the rules itself. `vm` is an index of it.

// Refuses if that VM, or one that belongs to it, runs on another host than `host` and cannot be
// migrated. `host` may be MODEL_NOWHERE.
bool migration_check_group(const struct inventory *inventory, size_t vm, int host,
                           struct text *why);
// Migrates the VM and those that belong to it, and updates the inventory.
bool migration_gather_group(struct inventory *inventory, const struct cib *cib, size_t vm, int host,
                            const struct migration *migration, struct text *why);
// Commits `cib`, tells Pacemaker of those migrations, and waits for it.
bool migration_announce(struct inventory *inventory, struct cib *cib, const struct remarks *remarks,
                        struct text *why);
// Both.
bool migration_move_group(struct inventory *inventory, struct cib *cib, size_t vm, int host,
                          const struct migration *migration, struct text *why);

// SPDX-License-Identifier: Apache-2.0
// Brings a lost cluster back from a place for backups.
//
//   open the place ─► read a manifest ─► plan the VMs ─► check ┃ VMs ─► settings ─► jobs
//                                                              ┗ a dry run ends here
//
// No progress is recorded. A VM appears whole and with its old ID, and what exists is left alone,
// so a command that was killed is run again. No VM is started. What returns false has put one
// sentence into `why`.
#pragma once

#include "hypervisor/manage/places/place.h"

struct recovery_wish {
    struct place_wish place; // its `say` and `warn` get the whole report
    const char *cluster;     // the beginning of an ID, RECOVERY_NO_CLUSTER, or NULL
    uint64_t generation;     // 0: the newest that can be read
    struct paths volumes;    // [OLD=]MOUNT
    struct paths vms;        // names or IDs; none: all
    // Otherwise the original may be alive, and nothing that acts outside or starts VMs comes back.
    bool takes_over;
    bool is_dry_run, ignores_space, skips_ha, replaces_users;
};

#define RECOVERY_NO_CLUSTER "none"

// A VM that fails does not stop the others.
bool recovery_run(const struct recovery_wish *wish, struct text *why);

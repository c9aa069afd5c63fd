// SPDX-License-Identifier: Apache-2.0
// Brings a lost cluster back from its places for backups (rule 129).
//
//   open the places ⇄ choose a generation ─► plan ─► check ┃ VMs ─► settings ─► jobs ─► can each
//   start?
//                                                          ┗ a dry run ends here
//
// A VM appears whole and with its old ID, and what exists is left alone, so a command that was
// killed is run again. No VM is started. What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/manage/places/place.h"

struct recovery_wish {
    // For the addresses, of which all but the shares are restic's. Its `say` and `warn` get the
    // whole report.
    struct place_wish place;
    struct paths addresses;
    const char *kit;        // the file of kit.h, or NULL
    struct paths lost;      // the names of places to do without
    const char *cluster;    // the beginning of an ID, RECOVERY_NO_CLUSTER, or NULL
    const char *generation; // a number or an ID; NULL: the newest that can be read
    bool is_exact;          // only the backups that this generation names
    uint64_t before;        // only what is older than this time, or 0
    // Returns which of the histories that were just listed is meant, from 1, or 0. NULL without a
    // terminal.
    size_t (*ask)(size_t count);
    struct paths volumes; // [OLD=]MOUNT
    struct paths vms;     // names or IDs; none: all
    // Otherwise the original may be alive, and nothing that acts outside or starts VMs comes back.
    bool takes_over;
    bool only_lists, is_dry_run, ignores_space, skips_ha, replaces_users;
};

#define RECOVERY_NO_CLUSTER "none"

// A shorter name of a generation is its number.
enum { RECOVERY_ID_LENGTH_MIN = 8 };

// A VM that fails does not stop the others.
bool recovery_run(const struct recovery_wish *wish, struct text *why);

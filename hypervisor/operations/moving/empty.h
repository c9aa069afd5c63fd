// SPDX-License-Identifier: Apache-2.0
// Takes all that lunvm keeps off a volume, so that its LUN can be given up: each VM with
// relocate_run, the disks that other VMs have there, the recovery plans, and the cluster's
// settings. It can be repeated.
#pragma once

#include <stdbool.h>

#include "base/host/paths.h"

struct stop_request;
struct text;

struct emptying {
    const char *mount, *successor; // both are mount points of this host
    bool is_forced, skips_ha;      // as for one VM
    bool is_dry_run;
    struct stop_request *stop;
    // For each VM and plan, when it has moved or would. `warning` may be empty.
    void (*report)(const char *from, const char *to, const char *warning);
    struct paths failures; // a sentence for each VM, plan or annex that stays
    struct paths others;   // files and replicas there that belong to no VM; at most a hundred
};

// False with one sentence in `why` if it could not look at all VMs, or move the settings.
bool empty_run(struct emptying *emptying, struct text *why);
void empty_deinit(struct emptying *emptying);

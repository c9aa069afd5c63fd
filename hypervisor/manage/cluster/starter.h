// SPDX-License-Identifier: Apache-2.0
// Starts a VM for a process that must not fork its supervisor
// (hypervisor/operations/power/launch.h): another program, a service, or a command that has locks
// and connections of its own. A supervisor lives for months, so it has to be the installed lunvm,
// and to inherit nothing. The caller may be older than that program, so the order is passed as the
// command line that all releases accept.
#pragma once

#include <stdint.h>

#include "hypervisor/manage/cluster/command.h"

struct paths;

// How the memory of a saved state or a snapshot is read.
struct state_reading {
    bool is_eager;
    uint64_t bytes_per_s;  // 0: no limit
    const char *bandwidth; // the same as the user has typed it, for another process; or NULL
};

struct start_wish {
    const char *host; // NULL: this one, if it may
    bool is_anywhere; // on the least busy host
    bool skips_ha;    // Pacemaker, the placement rules and admission control
    bool is_forced;   // see `lunvm start --force`; a revert powers the VM off
    struct state_reading reading;
};

struct start_order {
    const char *directory;
    const char *id;         // of the VM, or NULL or ""
    const char *snapshot;   // not NULL: the VM is reverted to it on this host
    bool restores;          // the saved state; else the VM boots
    struct start_wish wish; // `host` does not count
    bool ends_with_caller;  // the command, and never the supervisor
};

// `lunvm host start`, which restores the VMs that a shutdown has saved. False as command_run.
bool starter_start_host(const char *timeout, struct text *why);
// `end` and `warnings` may be NULL. False as command_run.
bool starter_run(const struct start_order *order, struct command_end *end, struct paths *warnings,
                 struct text *why);

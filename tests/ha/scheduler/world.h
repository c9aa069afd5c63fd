// SPDX-License-Identifier: Apache-2.0
// A random cluster whose configuration the product writes and Pacemaker's real scheduler reads. The
// world keeps its own record of the facts, so that the checks do not rely on the planner.
#pragma once

#include "hypervisor/manage/pacemaker/resources.h"

enum { WORLD_HOSTS = 6, WORLD_VMS = 14, WORLD_NAME_BYTES = 32, WORLD_NOWHERE = -1 };

struct world_host {
    char name[WORLD_NAME_BYTES];
    uint64_t pool, others;
    bool is_down, is_standby;
};

struct world_vm {
    char id[WORLD_NAME_BYTES], directory[WORLD_NAME_BYTES];
    uint64_t demand;
    unsigned banned_hosts, apart_vms; // a bit each
    int host;                         // where it runs
    bool is_wanted, is_released;
};

struct world {
    uint64_t seed, random;
    const char *const *simulate; // the command for crm_simulate
    const char *schema, *folder;
    bool has_old_rules; // on purpose: Pacemaker enforces "apart" itself
    struct cib cib;
    struct world_host hosts[WORLD_HOSTS];
    struct world_vm vms[WORLD_VMS];
    int host_count, vm_count;
    unsigned transitions, restarts, migrations, refusals;
};

// Prints the seed and the sentence, and ends the program.
_Noreturn void world_fail(const struct world *world, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
unsigned world_below(struct world *world, unsigned limit);

// world.c. Hosts, and VMs with rules, as many as admission control accepts. None runs yet.
void world_create(struct world *world, int tolerance);
void world_set_down(struct world *world, int host, bool is_down);
void world_set_standby(struct world *world, int host, bool is_standby);
void world_change_rule(struct world *world);
void world_set_transient(struct world *world, int host, const char *name, const char *value);
// The largest number of failures, up to `limit`, that admission control accepts now.
int world_tolerance(const struct world *world, int limit);

// transition.c. Runs the scheduler, the agent's check of each start, and the planner, until
// nothing is left to do. Fails if a transition stops or moves a VM that nobody has asked to.
void world_settle(struct world *world);

// SPDX-License-Identifier: Apache-2.0
// The restart plan (hypervisor/manage/placement/restart.h) of the cluster, kept in Pacemaker's
// configuration. It is a function of that alone, so any host can make it while a volume is stalled.
//
// Pacemaker knows no capacity and no rule between VMs, so it has no reason to stop one for another.
// It knows each VM's home and next host, and restarts a VM without waiting for a new plan:
//
//   command, watcher   record facts ─► plan ··· n1 fails ·························· plan again
//   Pacemaker                                   fences n1 ─► starts the VM on its next host
//   agent                                                    plans again; starts if it agrees
#pragma once

#include "hypervisor/manage/pacemaker/resources.h"
#include "hypervisor/manage/placement/restart.h"

// Valid while the configuration has the same resources and hosts' attributes.
struct ha_plan {
    struct model model; // the protected VMs, sorted by directory, each at its home
    struct xml **resources;
    struct restart *each;
    bool is_busy; // Pacemaker is starting or migrating a VM
};

// Reads the plan as it is stored, and decides what has to change in it.
void ha_plan_init(struct ha_plan *plan, const struct cib *cib);
void ha_plan_deinit(struct ha_plan *plan);
#define CLEANUP_HA_PLAN __attribute__((cleanup(ha_plan_deinit)))

// The index, or model.vm_count; the index, or MODEL_NOWHERE.
size_t ha_plan_find_vm(const struct ha_plan *plan, const struct xml *resource);
int ha_plan_find_host(const struct ha_plan *plan, const char *name);
// With each VM where it counts.
void ha_plan_layout(const struct ha_plan *plan, struct layout *layout);

// Brings the plan in `cib` up to date, in memory.
void ha_plan_renew(struct cib *cib);
// Whether Pacemaker may start the VM on that host. If the plan has not said so but allows it, the
// host becomes the VM's home in `cib`. False with a phrase in `why`.
bool ha_plan_admit(struct cib *cib, struct xml *resource, const char *host, struct text *why);
// Whether a host that shuts down may migrate the VM there: to its next host, or without one to any
// that a command could.
bool ha_plan_may_go(const struct cib *cib, const struct xml *resource, const char *host);
// Whether Pacemaker has no reason to take the VM off that host.
bool ha_plan_may_stay(const struct cib *cib, const struct xml *resource, const char *host);
// Whether Pacemaker has yet to fence a failed host, or to restart a VM that has crashed or lost its
// host.
bool ha_plan_awaits_recovery(const struct cib *cib, uint64_t now_s);

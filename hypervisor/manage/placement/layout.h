// SPDX-License-Identifier: Apache-2.0
// A trial assignment of VMs to hosts, with the sums and the rule indexes that make each question
// about it cheap. It begins as the model's, which it does not change and which must outlive it.
#pragma once

#include "hypervisor/manage/placement/model.h"

struct text;

struct layout_host {
    uint64_t load[MODEL_RESOURCES];
    uint64_t demand_bytes, pending_bytes, reserved_bytes;
};

// VM i is tied to others[start[i]] up to others[start[i + 1]].
struct layout_ties {
    size_t *start, *others;
};

struct layout {
    const struct model *model;
    struct layout_host hosts[MODEL_HOSTS_MAX];
    int *host_of;
    size_t *next_with; // the VMs that belong together form a ring
    size_t *group_of;  // ... and have the same number here, that of one of them
    struct layout_ties apart, prefer_apart;
};

void layout_init(struct layout *layout, const struct model *model);
void layout_deinit(struct layout *layout);
void layout_move(struct layout *layout, size_t vm, int host);
// Moves all VMs of the group that are on a host, and `vm` in any case.
void layout_move_group(struct layout *layout, size_t vm, int host);

// Whether layout_move_group to that host keeps all rules and fits. If not and `why` is not NULL,
// it gets a phrase that begins with the host's name.
bool layout_admits(const struct layout *layout, size_t vm, int host, struct text *why);
// The same, and the host has no objection. For hosts that lunvm chooses: one that a user names is
// tried, since an objection may be out of date.
bool layout_suits(const struct layout *layout, size_t vm, int host, struct text *why);
// For one VM without its group, and whether or not the host is usable: the rules allow it there;
// and also the host has no objection, and the VM's demand fits beside that of all others.
bool layout_keeps_rules(const struct layout *layout, size_t vm, int host, struct text *why);
bool layout_can_restart(const struct layout *layout, size_t vm, int host, struct text *why);
// What the demand of a host's VMs may add up to after a restart.
uint64_t layout_restart_bytes(const struct layout *layout, int host);
// The highest demand of protected VMs on any host, in percent of its pool.
unsigned layout_fullest_percent(const struct layout *layout);
// A weight of the preferences that the VM's group would break on that host; 0 for none. A move to
// where it is lower also lowers the sum over all VMs, so such moves come to an end.
unsigned layout_unmet(const struct layout *layout, size_t vm, int host);
// The share of a host's capacity that is used; 1 is all of it.
double layout_usage(const struct layout *layout, int host, enum model_resource resource);
// The best host for the VM's group that is not among `excluded`: where the others of the group
// run, or else the least busy one of those that break the fewest preferences. MODEL_NOWHERE, with
// each host's objection in `why`.
int layout_choose_host(const struct layout *layout, size_t vm, uint64_t excluded, struct text *why);
// The same for a standby of `standby_bytes`, which is MODEL_NOWHERE yet. The VM must be able to run
// there by its rules, except that its group stays behind.
int layout_choose_standby(const struct layout *layout, size_t vm, uint64_t excluded,
                          struct text *why);

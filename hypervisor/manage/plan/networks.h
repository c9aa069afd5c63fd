// SPDX-License-Identifier: Apache-2.0
// Connects a VM's NICs to the networks of the site that it has come to.
//
// vm.json cannot say whose networks it names, and two sites may use one name for different
// networks. So a file beside it says so, and is replicated with it. Without the file they are the
// protected site's. It also remembers each NIC's pair, for a mapping of several networks to one:
//
//   DIRECTORY/recovery.json   {"site": "recovery", "applied": true,
//                              "nics": {MAC: {"protected": NETWORK, "recovery": NETWORK}}}
//
// It is written before vm.json changes and again afterwards, so a killed change can be repeated.
#pragma once

#include "hypervisor/manage/plan/site.h"

struct vm;

// For each NIC of `vm`, its pair, or NULL if the plan does not map its network.
bool networks_find(const struct plan *plan, const struct vm *vm, const struct plan_network **pairs,
                   struct text *why);
// Whether every NIC is mapped. A NIC with user-mode networking needs no mapping.
bool networks_check_mapped(const struct plan *plan, const struct vm *vm, const char *name,
                           struct text *why);
// Sets whether the VM's networks are those of that side.
bool networks_are_at(const struct vm *vm, enum plan_side side, bool *are_at, struct text *why);
// Takes the VM and changes it, unless that is done. An unmapped NIC stays, with a warning.
bool networks_apply(const struct site *site, struct vm *vm, struct text *why);
// Records that the VM's present networks are this site's.
bool networks_adopt(const struct site *site, const struct vm *vm, struct text *why);

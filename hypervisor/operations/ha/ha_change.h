// SPDX-License-Identifier: Apache-2.0
// Changes a VM's HA settings. All changes are made to a copy, checked together, and committed as
// one.
#pragma once

#include "base/host/paths.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/operations/ha/ha_settings.h"

struct vm_rules;

// The values are spelled as ha_settings_describe has them. NULL and empty lists change nothing.
struct ha_wish {
    bool is_never;               // excludes the VM, and goes with no setting
    const struct vm_rules *base; // replaces the stored settings first, or is NULL
    const char *priority, *at_boot;
    // Each element is names separated by commas, or "none".
    struct paths rules[HA_RULE_KINDS], hosts, prefer_hosts;
    const char *policies[POLICIES];
    const char *revision;                    // that the settings must still have
    void (*tell)(struct json_object *event); // as in struct copy_wish
};

void ha_wish_release(struct ha_wish *wish);
// Protects the VM with its stored rules and these, and migrates VMs first if a new rule does not
// hold. False with one sentence in `why`.
bool ha_change(const struct vm *vm, const struct ha_wish *wish, const struct remarks *remarks,
               struct text *why);

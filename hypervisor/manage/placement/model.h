// SPDX-License-Identifier: Apache-2.0
// Hosts, VMs and rules as the placement decisions see them. Everything in this folder is a pure
// function of such a model. Hosts and VMs are named by their index; a set of hosts is a bit each.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { MODEL_HOSTS_MAX = 64, MODEL_NOWHERE = -1 };

enum model_resource {
    MODEL_CPU,    // thousandths of one CPU
    MODEL_MEMORY, // bytes in use
    MODEL_DISK,   // bytes a second
    MODEL_RESOURCES
};

struct model_host {
    const char *name;
    const char *unusable; // why it takes no VM, to follow its name: "is down"; NULL: it does
    bool is_down;
    bool lacks_pacemaker;               // so it takes no protected VM
    uint64_t capacity[MODEL_RESOURCES]; // of memory: its pool for VMs
    uint64_t other_cpu;                 // what is not a VM of the model
    uint64_t other_bytes;               // ... and the demand of VMs that are not
    uint64_t other_reserved_bytes;      // ... and their reservations
};

struct model_vm {
    const char *name;
    int host; // or MODEL_NOWHERE
    bool is_protected;
    bool is_fixed; // balancing leaves it where it is
    int priority;  // a higher one restarts first
    uint64_t banned_hosts;
    uint64_t preferred_hosts; // 0: it prefers none
    uint64_t reserved_bytes;  // what lunvm guarantees
    uint64_t demand_bytes;  // what a restart needs: the reservation, or without one all its memory
    uint64_t pending_bytes; // the part of that which it needs only from its next start
    uint64_t load[MODEL_RESOURCES];
    uint64_t standby_bytes; // 0: it has no standby
    int standby;            // its host, where the VM continues in that memory
};

enum model_rule_kind { MODEL_AFTER, MODEL_WITH, MODEL_APART, MODEL_PREFER_APART };

// "`vm` after `other`", and so on.
struct model_rule {
    enum model_rule_kind kind;
    size_t vm, other;
};

struct model {
    struct model_host hosts[MODEL_HOSTS_MAX];
    int host_count;
    struct model_vm *vms;
    size_t vm_count;
    struct model_rule *rules;
    size_t rule_count;
    const char **objections; // NULL, or for each VM one for each host: see model_objection
    // A host's demand may reach so many percent of its pool. With 0 only reservations limit a
    // command, and a restart fills the pool, or `restart_percent` of it if that is more.
    unsigned overcommit_percent, restart_percent;
};

static inline uint64_t model_host_bit(int host)
{
    return UINT64_C(1) << host;
}

static inline int model_standby_of(const struct model_vm *vm)
{
    return vm->standby_bytes != 0 ? vm->standby : MODEL_NOWHERE;
}

static inline const char **model_objection_slot(const struct model *model, size_t vm, int host)
{
    return &model->objections[vm * (size_t)model->host_count + (size_t)host];
}

// What the host lacks to start the VM, such as its bridge; NULL: nothing that is known.
static inline const char *model_objection(const struct model *model, size_t vm, int host)
{
    return model->objections != NULL ? *model_objection_slot(model, vm, host) : NULL;
}

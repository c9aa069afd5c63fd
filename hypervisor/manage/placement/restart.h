// SPDX-License-Identifier: Apache-2.0
// Where protected VMs restart. Admission control plays failures through with the same function
// that plans a real one, so what it accepts, a failure delivers.
//
// No decision moves a VM that runs on a usable host. Hosts that fail together count as failing one
// after the other. Equal hosts are told apart by name, so their order in the model does not matter.
#pragma once

#include "hypervisor/manage/placement/layout.h"

// Writes the protected VMs that `layout` has on the host to `vms`, and returns their number.
size_t restart_collect(const struct layout *layout, int host, size_t *vms);
// Moves these VMs to hosts that are not `excluded`, and reorders `vms`. If no way is found for all,
// higher priorities come first, and the rest is MODEL_NOWHERE. Returns whether all have a host.
bool restart_place(struct layout *layout, size_t *vms, size_t count, uint64_t excluded);
// Each host's reason not to take a VM that is nowhere.
void restart_explain(const struct layout *layout, size_t vm, uint64_t excluded, struct text *why);

// What is decided for a protected VM. Its home is `host` in the model: where it last ran.
struct restart {
    bool is_wanted;        // it is to run; otherwise it takes no memory
    uint64_t active_hosts; // where Pacemaker has it running or starting
    bool is_starting;      // Pacemaker's start has not ended, so the agent may still refuse it
    bool is_leaving;       // its home cannot run it, so it counts at `next`
    int next;              // where it goes when its home cannot run it; or MODEL_NOWHERE
};

// Where the VM counts.
static inline int restart_position(const struct model_vm *vm, const struct restart *restart)
{
    return !restart->is_wanted ? MODEL_NOWHERE : restart->is_leaving ? restart->next : vm->host;
}

// Updates `is_leaving` and `next` of each VM. A leaving VM keeps its next host while that is
// usable, because its start may be under way. A second call changes nothing.
void restart_decide(const struct model *model, struct restart *each);

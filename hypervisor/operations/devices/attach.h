// SPDX-License-Identifier: Apache-2.0
// Adds disks and NICs to a VM, and removes them, also while it runs. False with one sentence in
// `why`.
#pragma once

#include "hypervisor/errors/remarks.h"
#include "hypervisor/vm/job/vm_job.h"

struct attach_wish {
    // To attach: a size or a file. To detach: as for vm_disks_select_attached.
    const char *disks[MACHINE_DISKS_MAX];
    unsigned disk_count;
    // To detach, only the network counts, which is as for vm_find_card.
    struct card_options cards[MACHINE_CARDS_MAX];
    unsigned card_count;
    bool has_bus; // otherwise the disks get the VM's last one
    enum hardware_bus bus;
    bool replaces;  // each NIC replaces the one with its MAC address, in a stopped VM
    bool is_forced; // a running guest is not asked to release the devices
};

bool attach_run(struct vm *vm, const struct attach_wish *given, const struct remarks *remarks,
                struct text *why);
// Removes the new disks that a stopped VM has not got.
bool attach_settle(struct vm_job *job, struct text *why);
// A disk keeps its file.
bool detach_run(struct vm *vm, const struct attach_wish *wish, const struct remarks *remarks,
                struct text *why);

// SPDX-License-Identifier: Apache-2.0
// The VMs that start when their host boots, without Pacemaker. The setting is a label
// (vm_labels.h).
//
// Exactly one host is to start a VM: the one where it has last run. So hosts that boot together
// need no agreement, except on the order. For that each tells how far it has come
// (hypervisor/manage/host/autostart_progress.h), and waits only for lower orders, which cannot
// deadlock.
#pragma once

#include "hypervisor/vm/vm_labels.h"

struct autostart_vm {
    char *directory;
    struct vm_autostart setting;
    char host[HOST_NAME_MAX + 1]; // that starts it
    bool is_protected;            // by HA, which starts it instead
};

// By order, and then by directory.
struct autostart_list {
    struct autostart_vm *each;
    size_t count;
};

// Adds the VMs of a volume. False with a sentence in `why`: some may be missing.
bool autostart_list_add(struct autostart_list *list, const char *volume, struct text *why);
void autostart_list_deinit(struct autostart_list *list);
void autostart_find_host(const struct vm *vm, const struct vm_autostart *setting,
                         char host[HOST_NAME_MAX + 1]);

// --- a boot --------------------------------------------------------------------------------------

struct autostart;

// Continues what an earlier process of this boot has left. It looks for volumes, and waits for
// other hosts, until `timeout_ms` after the first one began. NULL after it has logged the cause.
struct autostart *autostart_begin(uint64_t timeout_ms);
// Starts the VMs that are due, and logs what becomes of each. False: nothing more is to come.
bool autostart_step(struct autostart *autostart);
// Whether every VM has started.
bool autostart_end(struct autostart *autostart);

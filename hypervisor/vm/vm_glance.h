// SPDX-License-Identifier: Apache-2.0
// For lists of many VMs: all that a row needs of a VM's files, in two requests to the daemon
// (fs/protocol/peek.h). Whatever has no answer here is read in the ordinary way.
#pragma once

#include <limits.h>

#include "fs/protocol/peek.h"
#include "hypervisor/vm/vm.h"

// The files in a VM's directory, besides its records, whose status is asked for.
enum vm_glance_reach { VM_GLANCE_DISKS, VM_GLANCE_DISKS_AND_BOOT_FILES, VM_GLANCE_NO_FILES };

// Serves one VM at a time, and keeps their common folder open. Begins zeroed.
struct vm_glance {
    char folder[PATH_MAX], real_folder[PATH_MAX];
    int descriptor; // of `folder`, unless that is empty; -1: its daemon cannot be asked
    struct peek files, disks;
    enum vm_glance_reach reach; // set by the caller
};

// As vm_load_briefly. The VM refers to `glance` until it is unloaded.
bool vm_glance_load(struct vm_glance *glance, struct vm *vm, const char *directory,
                    struct text *why);
// Opens the folder that the first `length` bytes of `directory` name, unless it is open.
void vm_glance_enter(struct vm_glance *glance, const char *directory, size_t length);
void vm_glance_end(struct vm_glance *glance);
#define VM_GLANCE(name)                                                                            \
    __attribute__((cleanup(vm_glance_end))) struct vm_glance name = {.folder = ""}
// What was seen of a file in the VM's directory: that it is missing (ENOENT), or a regular file
// with one name. NULL if nothing is known, as for every VM that was loaded in another way.
const struct peek_answer *vm_glance_find(const struct vm *vm, enum peek_kind kind, const char *name,
                                         const char *attribute);
// The bytes of an answer as a string, cut to fit.
void vm_glance_copy(const struct peek_answer *answer, char *text, size_t capacity);

// SPDX-License-Identifier: Apache-2.0
// The disks and network cards of a machine's description: what is added to it and taken from it, by
// whoever holds the machine's lock. vm_save makes it last.
#pragma once

#include <stdbool.h>

#include "hypervisor/vm/vm.h"

// Which of its disks is meant, by its path or the last part of that; -1: none.
enum { VM_DISK_AMBIGUOUS = -2 }; // several have that last part
int vm_find_disk(const struct vm *vm, const char *wish);
// The same for a command line, where "vda", "vdb" and so on also name the disks in their order. In
// a running or saved VM a guest's names differ from that order after a hot-plug, so there only a
// single disk is "vda". -1 with a sentence in `why` that lists the disks.
int vm_select_disk(const struct vm *vm, const char *wish, struct text *why);
// Which of its cards, by its address or, if that is one card's alone, its tap device or bridge. -1
// with one sentence in `why`.
int vm_find_card(const struct vm *vm, const char *wish, struct text *why);

// The last of its disks, from now on: `wish` is the size of a new one, which is made, or a file
// that is there. False with one sentence in `why`, and nothing has changed.
bool vm_add_disk(struct vm *vm, const char *wish, bool *is_new, struct text *why);
// The name that it would give to a new disk now.
bool vm_name_new_disk(const struct vm *vm, char name[PATH_MAX], struct text *why);
bool vm_add_card(struct vm *vm, const struct card_options *card, struct text *why);
// Saves the description too. Returns the card's index, or -1 as vm_find_card.
int vm_set_link(struct vm *vm, const char *wish, bool is_up, struct text *why);
// The disk's file stays.
void vm_remove_disk(struct vm *vm, unsigned index);
// Gives a NIC the tap device, or the bridge and VLAN, of `network`, and saves the description.
bool vm_set_network(struct vm *vm, unsigned index, const struct card_options *network,
                    struct text *why);
void vm_remove_card(struct vm *vm, unsigned index);
// The address of a card that was removed is free for other machines (hypervisor/vm/card_pool.h),
// unless another of its cards has it, too.
void vm_release_card(const struct vm *vm, const uint8_t mac[CARD_MAC_BYTES]);

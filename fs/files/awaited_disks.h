// SPDX-License-Identifier: Apache-2.0
// The files whose VM is about to arrive on this node's mount from a block export (rule 63). Only
// those may be opened for writing while another node owns them.
#pragma once

#include <stdint.h>

struct open_inode;

enum { AWAITED_DISKS_MAX = 256 };

struct awaited_disk {
    uint64_t number, generation, until_ns;
    const uint8_t *offer;
};

struct awaited_disks {
    struct awaited_disk each[AWAITED_DISKS_MAX];
    unsigned next;     // the oldest one, which is replaced
    uint64_t until_ns; // of the newest one
};

// For two minutes, and from then on for as long as the file stays open. `offer` is the static label
// that the owner's offer will have.
void awaited_disk_add(const struct open_inode *open, const uint8_t *offer);
// At each open of the file: sets its `awaited_offer`.
void awaited_disk_note_open(struct open_inode *open);
void awaited_disk_remove(struct open_inode *open);

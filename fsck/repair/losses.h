// SPDX-License-Identifier: Apache-2.0
// What a repair takes from the volume's users. The stages note losses by inode number. When the
// result has passed its check, they get the paths that the files have in it.
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

struct check;

enum loss_kind {
    LOSS_JOURNAL,    // the last changes of a node, to any file
    LOSS_CHANGES,    // ... to this file or directory
    LOSS_LIMITS,     // quota limits of unknown owners
    LOSS_FILE,       // a directory entry, with what it named
    LOSS_NAMES,      // unknown entries of a directory
    LOSS_ATTRIBUTES, // some extended attributes
    LOSS_DATA,       // a range of a file; parts of it may have been holes
    LOSS_CERTAINTY,  // a range whose reconnected data may be outdated, or another file's
};

struct loss {
    enum loss_kind kind;
    uint64_t inode;       // of LOSS_FILE, the directory
    uint64_t offset, end; // of a range, in bytes
    char *path;           // of LOSS_FILE only the name, until the losses are resolved
};

// Zeroed it is empty.
struct losses {
    struct loss *all;
    size_t count, capacity;
    bool is_complete; // resolved: by path and offset, and no two ranges of a kind touch
};

void losses_deinit(struct losses *losses);

// These do nothing if check->losses is NULL.
void losses_add(struct check *check, enum loss_kind kind, uint64_t inode);
void losses_add_entry(struct check *check, uint64_t directory, const uint8_t *name, size_t length);
// File blocks. The range may be empty, or reach beyond the end of the file.
void losses_add_range(struct check *check, uint64_t inode, uint64_t first, uint64_t end);
void losses_add_uncertain_range(struct check *check, uint64_t inode, uint64_t first, uint64_t end);
// After the last round. Forgets the losses of files that were being deleted. 0 or a read's error.
int losses_resolve(struct check *check);

static inline bool loss_is_range(const struct loss *loss)
{
    return loss->kind == LOSS_DATA || loss->kind == LOSS_CERTAINTY;
}

const char *loss_kind_name(enum loss_kind kind);
// Prints nothing unless the list is complete. `losses` may be NULL.
void losses_print(const struct losses *losses, bool is_repaired, FILE *out);

// SPDX-License-Identifier: Apache-2.0
// The blocks that a scrub has read, each with its version and the object whose lock protects it. As
// in optimistic concurrency control (Kung and Robinson, 1981) they are read once more at the end:
// an object whose blocks all have the same versions has not changed in between, for each change
// raises the version of a block that was there before (protocols, rule 30). Pure.
#pragma once

#include <stddef.h>
#include <stdint.h>

enum scrub_kind {
    SCRUB_SUPERBLOCK,
    SCRUB_ORPHANS,
    SCRUB_QUOTA,  // a slot's bucket of records
    SCRUB_LEDGER, // a slot's
    SCRUB_MAP,
    SCRUB_GROUP,
    SCRUB_INODE,
};

struct scrub_object {
    enum scrub_kind kind;
    uint64_t id; // slot, group or inode; else 0
};

struct read_set_entry {
    struct scrub_object object;
    uint64_t block;
    uint64_t version;
};

// Zeroed it is empty. The entries of an object follow each other.
struct read_set {
    struct read_set_entry *entries;
    size_t count, capacity;
};

void read_set_deinit(struct read_set *set);
void read_set_add(struct read_set *set, struct read_set_entry entry);
// The index behind the last entry of the object whose entries begin at `first`.
size_t read_set_object_end(const struct read_set *set, size_t first);

// SPDX-License-Identifier: Apache-2.0
// Trees whose nodes may have several owners (fs/format/format_map.h). Cursors and changes work as
// in any tree: a change first replaces the shared nodes on its path by copies. Counting the owners
// is the user's job. All functions that return an int wait.
#pragma once

#include "fs/format/format_map.h"
#include "fs/tree/tree.h"

struct tree_sharing {
    // Whether an item of a leaf below `marks` does not exist for this tree.
    bool (*hides)(const struct tree *tree, uint64_t marks, struct tree_key key, const void *value,
                  unsigned length);
    // An item has come from a shared leaf into a private one.
    void (*inherit)(void *value, unsigned length);
    // The tree now has a copy in the place of the node at `address`. An error ends the change.
    int (*copied)(struct tree *tree, struct journal_handle *handle, uint64_t address);
};

// Of the leaf of a positioned cursor.
static inline uint64_t tree_cursor_marks(const struct tree_cursor *cursor)
{
    return cursor->path[cursor->depth - 1].marks;
}

// Whether its item does not exist for this tree. Only TREE_EXACT and changes ignore such items:
// there may be millions in a row, so the user of a cursor decides how many to pass.
bool tree_cursor_is_hidden(const struct tree_cursor *cursor);

// A node, as its parent knows it.
struct tree_child {
    uint64_t address;
    uint64_t marks; // with those of the nodes above it
    unsigned level;
    struct tree_key first, end; // keys in [first, end) lead to it
};

// Calls `visit` for the nodes below the root on the way to `key`, until it returns false. A node is
// read only to find the next one, so a leaf never is.
int tree_visit_path(struct tree *tree, struct tree_key key,
                    bool (*visit)(void *context, const struct tree_child *child), void *context);

// Copies the shared nodes on the way to the item at `key`; -ENOENT.
int tree_own(struct tree *tree, struct journal_handle *handle, struct tree_key key);
// The first shared node on the way to `key` has no other owner, and becomes a private one where it
// is. Its children are marked in its place. Allocates nothing.
int tree_take_over(struct tree *tree, struct journal_handle *handle, struct tree_key key);
// The first shared node on the way to `key` leaves the tree, with all below it.
int tree_cut_shared(struct tree *tree, struct journal_handle *handle, struct tree_key key);

// `to`, which is empty, gets the only child of the root of `from`.
void tree_share_root(struct tree *from, struct tree *to, struct journal_handle *handle);

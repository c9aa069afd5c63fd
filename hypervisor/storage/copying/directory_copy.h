// SPDX-License-Identifier: Apache-2.0
// Copies the files of a VM to a directory on any volume while its guest writes to them, in rounds.
// Each round clones every file, and copies what that clone does not share with the one before. The
// clones have no names, so they go when the process ends.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct json_object;
struct snapshots_copy;

struct directory_copy {
    const struct snapshots_copy *snapshots; // its VM, stage, copier and `why` are this one's too
    struct json_object *added;              // by path, the names of files from elsewhere
    const char *const *skipped;             // top-level names that neither side is asked for
    // Private.
    struct copied_file *files;
    size_t count;
};

// The stage gets what each file has had at some moment during the call. If nobody writes to them,
// `is_at_rest` spares the clones; a round after that one copies everything again. False with one
// sentence in `why`.
bool directory_copy_round(struct directory_copy *copy, bool is_at_rest);
void directory_copy_deinit(struct directory_copy *copy);

// SPDX-License-Identifier: Apache-2.0
// Copies the files of a VM to a directory on any volume while its guest writes to them, in rounds.
// Each round clones every file, and copies what that clone does not share with the one before. The
// clones have no names, so they go when the process ends.
#pragma once

#include "base/host/paths.h"

struct copier;
struct json_object;
struct text;
struct vm;

// A file of the VM, and its copy.
struct copied_pair {
    int from, to; // -1: there is none
};
void copied_pair_close(struct copied_pair *pair);

struct directory_copy {
    const struct vm *vm;
    int stage; // the new directory, or -1
    struct copier *copier;
    struct text *why;
    struct paths bases;         // snapshots that the stage has; a new copy begins as one of theirs
    struct json_object *added;  // by path, the names of files from elsewhere
    const char *const *skipped; // top-level names that neither side is asked for
    // Private.
    struct copied_file *files;
    size_t count;
};

// The stage gets what each file has had at some moment during the call. If nobody writes to them,
// `is_at_rest` spares the clones; a round after that one copies everything again. False with one
// sentence in `why`.
bool directory_copy_round(struct directory_copy *copy, bool is_at_rest);
// Fills an empty directory with a snapshot's files, also those in its annexes. 0 or -errno, and
// then `below` names the entry.
int directory_copy_snapshot(struct directory_copy *copy, const struct copied_pair *folders,
                            struct text *below);
// Also releases `stage`, `bases` and `added`.
void directory_copy_deinit(struct directory_copy *copy);

// SPDX-License-Identifier: Apache-2.0
// Gives each file of a snapshot the ID that its disk had, before a revert brings the file back. The
// list is stored first, so a repeat of a killed revert knows which files are the snapshot's.
//
//   a disk that was deleted since        is back with its ID
//   a disk that was moved since          the same, and the file at the other place gets a new ID
//   a later disk with such a file name   gets a second name, which stays when the first is replaced
#pragma once

#include <stdbool.h>

#include "base/host/paths.h"

struct json_object;
struct text;
struct vm;
struct vm_disks;

struct reverted_ids {
    const struct vm *vm;
    const struct vm_disks *disks; // before the revert
    const char *snapshot;
    struct json_object *list; // the snapshot's list of disks, or NULL
    struct paths passing;     // the files that the revert will put back outside the directory
    struct paths second_names;
    struct json_object *by_path; // the IDs after the revert
    bool is_changing;            // some of them differ from the present ones
};

void reverted_ids_deinit(struct reverted_ids *ids);
// False with one sentence in `why`.
bool reverted_ids_store(struct reverted_ids *ids, struct text *why);
// After the revert: another command may have stored the list without the files that were to come.
void reverted_ids_confirm(const struct reverted_ids *ids);
// After a revert that has replaced no file.
void reverted_ids_undo(const struct reverted_ids *ids);

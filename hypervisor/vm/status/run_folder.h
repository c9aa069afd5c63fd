// SPDX-License-Identifier: Apache-2.0
// The folder of a running VM below VM_RUN is named after its directory, and so has to follow a
// rename or a move. The VM process and the exports know their sockets by the old path, so a
// symbolic link stays there until the supervisor ends.
#pragma once

#include <glob.h>
#include <stdbool.h>

struct text;
struct vm;

// glob(3) of VM_RUN "/*" and `rest`, which leaves out such links. Free `found` in any case.
void run_folders_glob(const char *rest, glob_t *found);

// For the supervisor, before the directory `becoming` gets the name `target`: makes sure that no
// other VM of this host has the folder that it will get. False with one sentence in `why`.
bool run_folder_check_free(const struct vm *vm, const char *target, const char *becoming,
                           struct text *why);
// Afterwards. `former` is the folder that it has had. False with errno.
bool run_folder_follow(const struct vm *vm, const char *former);
// When the supervisor ends.
void run_folder_remove_links(const struct vm *vm);

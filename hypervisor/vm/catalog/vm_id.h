// SPDX-License-Identifier: Apache-2.0
// A VM's ID is the persistent ID of its directory (rule 99). Whatever is kept for a VM outside that
// directory names the ID, and a path only as a hint. What returns false has put one sentence into
// `why`.
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "fs/protocol/persistent_id.h"

// Part of the path of what a backup job takes for a VM (hypervisor/manage/backup/library.h). No
// search finds one, but a hint does.
#define VM_ID_STAND_INS "/.lunvm/libraries/"

struct paths;
struct text;
struct vm;

// `vm` need only have been found (vm_find).
bool vm_id_read(const struct vm *vm, struct persistent_id *id, struct text *why);
bool vm_id_read_directory(const char *directory, struct persistent_id *id, struct text *why);
// Sets `vm->id` if it is empty and the ID can be read.
void vm_id_note(struct vm *vm);
// The directory of the VM with this ID, on any mounted volume. `hint` is where it was last, or
// NULL. The code in `why` is CODE_NO_VM only if all volumes were searched.
bool vm_id_find(const char *id, const char *hint, char directory[PATH_MAX], struct text *why);
// Where the VM is now, after a rename or a move by another command. Without `vm->id`, where it was.
bool vm_id_follow(const struct vm *vm, char directory[PATH_MAX], struct text *why);
// Whether its path leads to no directory now, or to another. False also if the volume does not
// tell, so that a VM can still be reached and stopped.
bool vm_id_has_left(const struct vm *vm);
// Fails if `directory`, where the VM was, now has another ID. Whatever was opened by a path through
// it before this check belongs to the VM.
bool vm_id_check_not_replaced(const struct vm *vm, const char *directory, struct text *why);
// As path_named_unlink, after that check, which here also fails if the ID cannot be read.
bool vm_id_unlink(const struct vm *vm, const char *directory, const char *path, struct text *why);
// What names the VM to another lunvm command: its ID if that can find it, else its directory.
const char *vm_id_to_operand(const char *id, const char *directory);
// Adds the directories on these volumes that have the ID.
bool vm_id_search(const struct paths *volumes, const char *id, struct paths *found,
                  struct text *why);
// Spares the next commands of this host the search for that ID.
void vm_id_remember(const char *id, const char *directory);

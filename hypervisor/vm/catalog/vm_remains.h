// SPDX-License-Identifier: Apache-2.0
// What a command leaves of a VM without vm.json if it is killed or its node dies:
//
//   create, import, clone, delete   .NAME.partial and .NAME.lock beside the directory
//   import --warm                   .NAME.warm beside it, also when it has succeeded
//   define                          a directory with nothing but `running` and .vm.json
//   unpack                          a directory with the link .backup-next
#pragma once

#include <stdbool.h>

struct text;

// Whether `directory` is no VM but has such remains. Their command may still be running.
bool vm_remains_exist(const char *directory);
// False with one sentence in `why`, also if their command is still running.
bool vm_remains_remove(const char *directory, struct text *why);

// SPDX-License-Identifier: Apache-2.0
// A copy of a volume replaces its lost original: its settings count, and its VMs get the IDs that
// they had there, so that their backups, graphs and protection continue.
#pragma once

#include <stdbool.h>

struct text;

// Can be repeated after a kill. Unless it is forced, it needs every volume on which the VMs'
// snapshots have disks. False with a sentence in `why`.
bool adoption_run(const char *mount, bool is_forced, struct text *why);
// The copy becomes a volume of its own instead. What an interrupted adoption has done to its VMs is
// undone, under the same condition.
bool adoption_separate(const char *mount, bool is_forced, struct text *why);

// SPDX-License-Identifier: Apache-2.0
// The way back from an annex to a directory that has recorded it, or has a snapshot that links to
// it. That need not be a VM: one that was handed over to another site keeps its annexes.
#pragma once

#include <stdbool.h>

struct json_object;
struct paths;

// Adds the paths of the annexes on that volume. List them before the holders are noted: then a
// snapshot that is being made has its record. 0, or -errno if some may be missing.
int annex_list_on(const char *mount, struct paths *annexes);

// `holders` is a JSON object, empty at first.
void annex_holders_note(struct json_object *holders, const char *directory);
// The same for every directory of every mounted volume, which can take long.
void annex_holders_note_all(struct json_object *holders);

// NULL if none was noted. The annex's volume may be mounted at another path than it was.
const char *annex_holders_find(struct json_object *holders, const char *annex);
// Whether a holder expects it at this very path.
bool annex_holders_use_path(struct json_object *holders, const char *annex);
// A directory with the ID that the annex's parent is named after, or with an annex there; or NULL.
const char *annex_holders_find_of_parent(struct json_object *holders, const char *annex);

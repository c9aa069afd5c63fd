// SPDX-License-Identifier: Apache-2.0
// A snapshot that differs from its directory: it has files from elsewhere, lacks some, and has
// other text in others. lunvm asks for that, so that a snapshot holds what a VM owns (rule 100).
//
//   SNAPSHOT/.lunfs-members   {"with": {NAME: PATH}, "replaced": {NAME: CRC-32C of the original}}
//
// Functions that return false have put the reason into the clone's `why`.
#pragma once

#include <stdbool.h>

#include "base/cli/cli.h"
#include "fs/trees/tool_clone_tree.h"

struct json_object;

// --with, --without and --replace.
extern const struct cli_option tool_members_options[];

// As tool_clone_fill, with what the call's options ask for. `staged` is in the source's .snapshots,
// whose lock is held. Files of the source's volume are cloned at the same moment as the directory,
// and those of each other volume at a moment of their own.
bool tool_members_fill(const struct cli_call *call, struct tool_clone *clone,
                       const struct tool_directory *staged);

// The snapshot's record, or NULL; the caller's.
struct json_object *tool_members_read(const struct tool_directory *snapshot);
// Whether the directory's file `name` is what it was when the snapshot got other text for it.
bool tool_members_is_original(struct json_object *record, const struct tool_directory *directory,
                              const char *name);

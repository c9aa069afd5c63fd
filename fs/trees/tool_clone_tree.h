// SPDX-License-Identifier: Apache-2.0
// A directory whose regular files are clones of another one's, all as of one moment: for `lunfs
// clone` and `lunfs snapshot`.
//
//   survey    the limits are checked, and reverts below the source are locked out
//   stage     .NAME.partial/ is made, which only the caller can enter
//   fill      directories, links and empty files with their attributes; then one request to the
//             daemon makes the clones
//   publish   it gets its own attributes and is renamed to NAME
//
// The caller holds the lock for NAME (tool_tree_lock.h). Functions that return false have put the
// reason into `why`; the caller then removes the staging directory.
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "fs/trees/tool_tree.h"
#include "fs/trees/tool_tree_lock.h"

#define TOOL_CLONE_PARTIAL ".partial"
#define TOOL_CLONE_LOCK    ".cloning"
#define TOOL_CLONE_MEMBERS ".lunfs-members" // tool_members.h

// An entry of the source, and its new copy. A directory has been filled.
struct tool_clone_entry {
    const struct tool_directory *directory; // of the source
    const char *name;
    int from, to;
    struct stat status;                    // of `from`
    const struct tool_directory *replaced; // the counterpart of `directory`, or NULL
};

// An open file from elsewhere on the volume, and its name in the clone.
struct tool_clone_extra {
    int file;
    const char *name;
};

struct tool_clone {
    const struct tool_directory *source;
    const char *only; // the one entry of `source` that is cloned; NULL: all
    struct text *why;
    // For a revert, else NULL: the tree into which the copies will be moved, and a function that
    // gives them their attributes in place of tool_clone_copy_attributes.
    const struct tool_directory *replaced;
    bool (*finish)(struct tool_clone *clone, const struct tool_clone_entry *entry);
    const struct tool_clone_extra *extras;
    size_t extra_count;
    bool has_only_extras;
    bool keeps_links; // into a snapshot's annex; otherwise those files are copied
    // A tenant's tree: no name or link has a meaning, and no lock is taken. Hard links are kept, by
    // means of a folder beside the staging directory, whose parent must be the caller's alone.
    bool is_verbatim;
};

// The lock of the source itself is the caller's to take.
bool tool_clone_survey(const struct tool_clone *clone, struct tool_locks *locks);
bool tool_clone_stage(const struct tool_directory *parent, const char *partial,
                      struct tool_directory *staged, struct text *why);
bool tool_clone_fill(struct tool_clone *clone, const struct tool_directory *staged);
// Durable when it returns true. An entry `name` is never replaced.
bool tool_clone_publish(const struct tool_clone *clone, const struct tool_directory *staged,
                        const char *name);

// Everything but the times of a regular file, which the daemon sets.
bool tool_clone_copy_attributes(struct tool_clone *clone, const struct tool_clone_entry *entry);

struct tool_clone_name {
    char bytes[NAME_MAX + 16];
};

// "." `name` `suffix`
struct tool_clone_name tool_clone_hidden_name(const char *name, const char *suffix);
bool tool_clone_is_hidden_name(const char *name, const char *suffix);
// Whether the name is reserved, so that no clone or snapshot of a directory includes it.
bool tool_clone_is_left_out(const char *name);
// The same for a clone that `lunvm move-storage` keeps beside a disk, .DISK.clone-1 or -2. It would
// hold its space for good. Snapshots and replicas of release 0.3.0 may have one.
bool tool_clone_is_of_storage_move(const struct tool_directory *directory, const char *name);
// True if the directory has no such entry.
bool tool_clone_check_free(const struct tool_directory *parent, const char *name, struct text *why);
// True if the directory may be on a lunfs mount.
bool tool_clone_check_mount(const struct tool_directory *directory, struct text *why);
// What errno means after one of the ioctls of fs/protocol/clone_request.h.
const char *tool_clone_error_text(void);

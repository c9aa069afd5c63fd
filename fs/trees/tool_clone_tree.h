// SPDX-License-Identifier: Apache-2.0
// A directory whose regular files are clones of another one's, all as of one moment: for `lunfs
// clone` and `lunfs snapshot`.
//
//   survey    the limits are checked, and reverts below the source are locked out
//   stage     .NAME.partial/ is made, which only the caller can enter
//   fill      the daemon copies the tree at one instant (rule 160). If it does not do that for this
//             caller, the tool makes directories, links and empty files, and one request makes the
//             clones. That counts only if no name or permission has changed meanwhile
//   publish   it gets its own attributes and is renamed to NAME
//
// The caller holds the lock for NAME (tool_tree_lock.h). Functions that return false have put the
// reason into `why`; the caller then removes the staging directory.
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "fs/trees/tool_tree.h"
#include "fs/trees/tool_tree_lock.h"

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
    // gives them their attributes in place of those of their sources.
    const struct tool_directory *replaced;
    bool (*finish)(struct tool_clone *clone, const struct tool_clone_entry *entry);
    const struct tool_clone_extra *extras;
    size_t extra_count;
    bool has_only_extras;
    bool keeps_links; // into a snapshot's annex; otherwise those files are copied
    // A tenant's tree: no name or link has a meaning, and no lock is taken. It needs no survey.
    // Hard links and the attributes of the top directory are kept. The parent of the staging
    // directory must be the caller's alone.
    bool is_verbatim;
    bool has_annex_links; // set by the survey
};

// The lock of the source itself is the caller's to take.
bool tool_clone_survey(struct tool_clone *clone, struct tool_locks *locks);
bool tool_clone_stage(const struct tool_directory *parent, const char *partial,
                      struct tool_directory *staged, struct text *why);
// errno is EAGAIN if the tree has not kept still, and E2BIG or ENOMEM if it is too large.
bool tool_clone_fill(struct tool_clone *clone, const struct tool_directory *staged);
// Durable when it returns true. An entry `name` is never replaced.
bool tool_clone_publish(const struct tool_clone *clone, const struct tool_directory *staged,
                        const char *name);

struct tool_clone_name {
    char bytes[NAME_MAX + 16];
};

// "." `name` `suffix`
struct tool_clone_name tool_clone_hidden_name(const char *name, const char *suffix);
// left_out_is_of_storage_move. Snapshots and replicas of release 0.3.0 may have such a file.
bool tool_clone_is_of_storage_move(const struct tool_directory *directory, const char *name);
// True if the directory has no such entry.
bool tool_clone_check_free(const struct tool_directory *parent, const char *name, struct text *why);
// True if the directory may be on a lunfs mount.
bool tool_clone_check_mount(const struct tool_directory *directory, struct text *why);
// What errno means after one of the ioctls of fs/protocol/clone_request.h.
const char *tool_clone_error_text(void);

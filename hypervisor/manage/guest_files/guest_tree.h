// SPDX-License-Identifier: Apache-2.0
// A guest's files as one tree, whose top level has its file systems: /sda1/etc/fstab. A logical
// volume is GROUP:VOLUME, and a subvolume of Btrfs DEVICE:NAME. A link never leaves its file
// system.
//
// In paths and listings, \xNN stands for a backslash and for each byte that base/escape.h escapes,
// so every name is harmless and leads back to its file. No name is ever used on the host. What
// fails has put one sentence into `why`.
#pragma once

#include "hypervisor/manage/guest_files/appliance.h"

struct guest_tree {
    const struct appliance *appliance;
    struct paths mountables; // each followed by its type
    struct json_object *top; // the listing of "/", in the same order
    const char *mounted;     // or NULL
};

// It lasts as long as the process.
bool guest_tree_open(struct guest_tree *tree, const struct appliance *appliance, struct text *why);
// The entries of a directory, or that of any other file; the caller's, or NULL. Each has "name",
// "type" and "size_bytes". A file system adds "format" and "label", and the others "mode", "uid",
// "gid", "modified" and "target".
struct json_object *guest_tree_list(struct guest_tree *tree, const char *path, struct text *why);
// Writes a regular file, or with `as_tar` the contents of a directory.
bool guest_tree_extract(struct guest_tree *tree, const char *path, bool as_tar, int pipe,
                        struct text *why);

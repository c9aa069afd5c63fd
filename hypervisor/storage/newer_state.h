// SPDX-License-Identifier: Apache-2.0
// Hypervisors leave a disk's oldest state under its own name, which is easy to pick by
// mistake. Only the snapshots beside it show that; a parent does not list its children.
#pragma once

#include <limits.h>
#include <stdbool.h>

struct text;
struct vhd_file;
struct vhd_image;

struct newer_state {
    char name[NAME_MAX + 1]; // of an image that names the disk as its parent; empty: there is none
    bool is_orphan;          // the disk was written after that snapshot was taken
    char
        unread[NAME_MAX + 1]; // a file or folder that could not be read, and may hide one; or empty
};

// Whether the disk `path` may be imported. A warning goes to `notes`, a refusal to `why`.
bool newer_state_check(struct newer_state newer, const char *path, bool accepts_stale,
                       struct text *notes, struct text *why);

// All files are of vhd/host/file_posix.h.
struct newer_state newer_state_of_vhd(const struct vhd_image *image);
struct newer_state newer_state_of_vmdk(struct vhd_file *file);
struct newer_state newer_state_of_vdi(struct vhd_file *file);
struct newer_state newer_state_of_qcow2(const struct vhd_file *file);
// Whether the text is that of a descriptor whose parent has the last name `name`.
bool newer_state_names_parent(const char *text, const char *name);

// The descriptor NAME.vmdk beside a file NAME-flat.vmdk, which the caller closes; or NULL.
struct vhd_file *newer_state_open_descriptor(const struct vhd_file *flat);

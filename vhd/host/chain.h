// SPDX-License-Identifier: Apache-2.0
// An image with all its parents. A parent is looked for where the image says, then under the same
// name beside the image; it has to be the one that the image was made from, unchanged:
//
//   VHD    the parent's UUID, and the time at which its file was last changed; Xen's images go by
//   the
//          UUID alone, because XenServer writes to a parent's footer after a snapshot
//   VHDX   the parent's data_write GUID, which every writer renews
//
// Refused: a parent in another volume, one that is its own ancestor, more than VHD_CHAIN_MAX
// images.
#pragma once

#include "vhd/vhd.h"

// How files are found. `from` is the file whose folder a path begins in, NULL: the caller's own.
// With `from` the file must be in the same volume (-EXDEV), open to the owners of the images that
// lead to it (-EACCES, base/host/path_owners.h), and in a directory that the opener allows
// (-EPERM).
struct vhd_opener {
    int (*open)(struct vhd_opener *opener, const struct vhd_file *from, const char *path,
                bool is_writable, struct vhd_file **file);
};

enum vhd_chain_flags {
    VHD_CHAIN_WRITABLE = 1,   // the image itself; parents are read-only
    VHD_CHAIN_SAME_UUID = 2,  // a parent may have been changed since, as long as it is the same
    VHD_CHAIN_NO_PARENTS = 4, // the image alone
    VHD_CHAIN_WRITABLE_PARENT = 8, // the first parent, too
    // A Xen image may have a raw parent. Nothing identifies that, so the opener has to be confined.
    VHD_CHAIN_RAW_PARENT = 16,
};

int vhd_chain_open(struct vhd_opener *opener, const char *path, enum vhd_format format,
                   unsigned flags, struct vhd_image **image, struct text *why);

// Opens the parents of an image that is open.
int vhd_chain_open_parents(struct vhd_opener *opener, struct vhd_image *image, unsigned flags,
                           struct text *why);

// Why an opener refused a file that an image names, as a phrase for a message.
const char *vhd_opener_error_text(int error);

// Whether `parent` is what `image` was made from: 0, or -ERROR_IMAGE_PARENT_CHANGED.
int vhd_chain_check_parent(const struct vhd_image *image, const struct vhd_image *parent,
                           unsigned flags, struct text *why);

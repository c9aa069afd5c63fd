// SPDX-License-Identifier: Apache-2.0
// Image files of the host, through read and write; and where their parents lie: in the same mount.
// Root opens a path from an image, or through a symbolic link, only if their owners could
// (base/host/path_owners.h).
//
// Two programs that change one image at once destroy it. QEMU keeps others away with locks of open
// file descriptions on bytes 100 to 299; these files take part in that, on all nodes of a volume.
#pragma once

#include "vhd/host/chain.h"
#include "vhd/host/probe.h"

enum vhd_posix_flags {
    VHD_POSIX_NO_LOCK = 1, // only looks at what the image says of itself, while others may write
    // An image may name only files in its own directory, or beneath `allowed` on any file system
    // but not in a directory .lunvm; and beside a vm.json, no file without an extension.
    VHD_POSIX_CONFINED = 2,
    VHD_POSIX_EXACT_CASE = 4, // of names in images
};

struct vhd_posix_opener {
    struct vhd_opener opener; // first
    unsigned flags;
    int allowed; // a directory descriptor that stays the caller's, or -1
};

void vhd_posix_opener_init(struct vhd_posix_opener *opener, unsigned flags);

// Makes a new file with mode 0600, never over one that is there: -EEXIST.
int vhd_posix_create(const char *path, struct vhd_file **file);
// The same, but the file appears at `path` only with vhd_posix_commit (base/host/draft.h). If it
// is closed before that, nothing is left.
int vhd_posix_create_unnamed(const char *path, struct vhd_file **file);
// Makes it durable and gives it its name. -EEXIST: another file has taken the name meanwhile.
int vhd_posix_commit(struct vhd_file *file);

// The descriptors of a file that was opened here, and of its directory. They stay the file's.
int vhd_posix_descriptor(const struct vhd_file *file);
int vhd_posix_folder(const struct vhd_file *file);

// vhd_probe and vhd_probe_capacity of a file or block device, which may be in use. No other file is
// opened.
int vhd_posix_probe(const char *path, enum vhd_content named, struct vhd_probe *probe);
int vhd_posix_capacity(const char *path, enum vhd_content named, uint64_t *bytes);

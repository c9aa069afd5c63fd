// SPDX-License-Identifier: Apache-2.0
// What a file's name and its signatures say about its format, including formats that this library
// does not read. A guest can write any signature into a raw disk, so a probed format is a reason to
// refuse or to warn, never a reason to open other files. Exports do not probe.
#pragma once

#include "vhd/vhd.h"

enum vhd_content {
    VHD_CONTENT_RAW, // no known name or signature
    VHD_CONTENT_VHD,
    VHD_CONTENT_VHDX,
    VHD_CONTENT_QCOW2,
    VHD_CONTENT_VMDK,
    VHD_CONTENT_VDI,
    VHD_CONTENT_QED,
    VHD_CONTENT_OTHER, // an archive, a compressed file, or an image that cannot be imported
};

struct vhd_probe {
    enum vhd_content content;
    const char *description; // "a qcow2 image"
};

enum vhd_content vhd_content_of_name(const char *path);
// The format's name for qemu-img; not for VHD_CONTENT_OTHER.
const char *vhd_content_driver(enum vhd_content content);

// A fixed VHD begins with guest data, so its footer wins if `named` is VHD_CONTENT_VHD.
int vhd_probe(struct vhd_file *file, enum vhd_content named, struct vhd_probe *probe);

// For an image that names other files although only its signature gives its format: says why it is
// refused, and returns the error.
int vhd_probe_refuse_references(struct text *why);

// The capacity that the guest sees, from the headers alone. Takes the file over. A VMDK descriptor
// counts as the small file that it is: each of its extents has a capacity of its own.
int vhd_probe_capacity(struct vhd_file *file, enum vhd_content named, uint64_t *bytes);

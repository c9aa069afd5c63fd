// SPDX-License-Identifier: Apache-2.0
// The text that describes a VMDK (VMware's "Virtual Disk Format 5.0"): a file of its own that lists
// extents, or a part of a sparse file. Both may name a parent.
#pragma once

#include "hypervisor/storage/qemu_source.h"

// Sets the layer's backing file. For a descriptor file it opens the extents, and makes
// layer->descriptor: a descriptor that names them by their file descriptors, so that qemu-img never
// parses the original.
int vmdk_descriptor_read(struct qemu_source *source, struct qemu_layer *layer);
// The descriptor that the file is or holds, which the caller frees; NULL if it is neither.
// With NULL, errno is the error of a read, or 0.
char *vmdk_descriptor_load(struct vhd_file *file);

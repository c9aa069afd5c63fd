// SPDX-License-Identifier: Apache-2.0
// Reads a stream-optimized VMDK, the compressed disk of an OVA. qemu-img can too, but it visits
// every absent grain, which takes minutes for a thin disk of a few TiB.
#pragma once

#include "hypervisor/storage/vmdk/chain.h"

// Fills the empty `chain` with one loaded image, whose runs are decompressed as they are read. It
// borrows `file`, which has no parent. False, and the chain stays empty, if the file is anything
// but such a VMDK with the usual geometry and sound tables: the caller then leaves it to qemu-img.
bool vmdk_stream_load(struct vhd_file *file, struct vmdk_chain *chain);

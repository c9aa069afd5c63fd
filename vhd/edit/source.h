// SPDX-License-Identifier: Apache-2.0
// What import and convert ask of an open image before they copy it.
#pragma once

#include "vhd/edit/create.h"
#include "vhd/format/partitions.h"

// Refuses a chain in which some image has lost or overlapping blocks. A damaged header whose other
// copy is good is accepted: no data is affected.
int vhd_source_verify(struct vhd_image *image, struct text *why);
// Refuses a disk that ends before its last partition does: the only sign of a truncated raw disk.
int vhd_source_verify_length(struct vhd_image *image, struct text *why);

// Made by blktap; and marked by XenServer as the parent of other images.
bool vhd_source_is_xen(const struct vhd_image *image);
bool vhd_source_is_hidden(const struct vhd_image *image);

int vhd_source_partitions(struct vhd_image *image, struct vhd_partitions *partitions);
// The logical sector size. A raw disk does not record one; a GPT shows which it was made for.
uint32_t vhd_source_sector_bytes(struct vhd_image *image);
// A dynamic image of that format for the same disk, with its sector sizes if it is a VHDX.
struct vhd_create_request vhd_source_request(struct vhd_image *image, enum vhd_format format);

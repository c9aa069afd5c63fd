// SPDX-License-Identifier: Apache-2.0
// The formats' halves of vhd_create: the request is complete and has been checked; no flush.
#pragma once

#include "vhd/edit/create.h"
#include "vhd/format/vhd_format.h"
#include "vhd/format/vhdx_format.h"

int vhd_create_vhd(struct vhd_file *file, const struct vhd_create_request *request);
int vhd_create_vhdx(struct vhd_file *file, const struct vhd_create_request *request);

// One of the two region tables of a VHDX.
int vhdx_regions_write(struct vhd_file *file, const struct vhdx_regions *regions, unsigned index);

// The part of a VHD's header about its parent, its checksum, and the locators that it names: two,
// at that offset and behind it. Header and locators take VHD_HEADER_ROOM.
enum { VHD_HEADER_ROOM = 3072, VHD_NEW_LOCATOR_BYTES = 1024 };
int vhd_header_set_parent(struct vhd_file *file, struct vhd_header_disk *header,
                          const struct vhd_link *link, uint64_t locators_offset);

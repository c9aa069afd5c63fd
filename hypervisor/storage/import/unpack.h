// SPDX-License-Identifier: Apache-2.0
// OVA archives and compressed files, read by libarchive in a confined process. Only the last name
// of a member counts, so none can leave its folder, and links and devices are refused.
// What returns false has put one sentence into `why`.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/host/paths.h"

struct text;
struct vhd_file;

struct ova_listing {
    struct paths names;
    char *descriptor; // the content of the one .ovf member
    size_t descriptor_bytes, descriptor_index;
};

// `listing` is zeroed. Call ova_listing_deinit in any case.
bool ova_list(const struct vhd_file *archive, struct ova_listing *listing, struct text *why);
void ova_listing_deinit(struct ova_listing *listing);
// Each member becomes a sparse file in the empty directory `folder`.
bool ova_unpack(const struct vhd_file *archive, int folder, struct text *why);

// Writes what a gzip, xz, bzip2 or zstd file holds into the empty file `target`.
bool unpack_compressed(const struct vhd_file *file, int target, struct text *why);
// Adds the file to the end of `target`.
bool unpack_append(struct vhd_file *file, int target, struct text *why);

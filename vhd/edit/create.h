// SPDX-License-Identifier: Apache-2.0
// New images. Only what the format demands is written: a fixed disk of any size is a hole with a
// footer or a block table.
#pragma once

#include "vhd/edit/link.h"

struct vhd_create_request {
    enum vhd_format format;
    enum vhd_kind kind;
    uint64_t size_bytes;            // whole sectors; with a parent 0: its size
    uint32_t block_bytes;           // 0: 2 MiB; of a VHDX without a parent 32 MiB
    uint32_t sector_bytes;          // VHDX: 512 or 4096; 0: 512, with a parent its
    uint32_t physical_sector_bytes; // VHDX: 0: 4096, with a parent its
    // VHDX: the image whose disk ID and other disk metadata it takes; with a parent NULL: that one
    const struct vhd_image *original;
    struct vhd_link link; // VHD_DIFFERENCING: the parent, unchanged from now on
};

// Writes the image into an empty file. It is durable with the first flush, as what is written to
// it. -ERROR_IMAGE_SIZE and -EINVAL have a sentence in `why` and have written nothing.
int vhd_create(struct vhd_file *file, const struct vhd_create_request *request, struct text *why);

// SPDX-License-Identifier: Apache-2.0
// The parent locator of a VHDX: which state of which parent the image was made from, and paths.
#pragma once

#include "vhd/format/vhdx_format.h"

enum { VHDX_LOCATOR_BYTES_MAX = 256 << 10, VHDX_LOCATOR_PATHS = 3 };

struct vhdx_locator {
    struct vhdx_guid write, write2; // the parent's data_write is one of these; write2 may be zero
    char *
        paths[VHDX_LOCATOR_PATHS]; // relative, volume, absolute, those that are there; the caller's
};

// On an error no path is left.
int vhdx_locator_decode(const uint8_t *item, uint32_t length, struct vhdx_locator *locator,
                        struct text *why);
// An item; `write2` may be zero, `absolute` NULL. Returns its length, 0 if it does not fit.
uint32_t vhdx_locator_encode(const struct vhdx_guid *write, const struct vhdx_guid *write2,
                             const char *relative, const char *absolute, uint8_t *item,
                             uint32_t capacity);

// SPDX-License-Identifier: Apache-2.0
// The holes of a file that nothing writes to. A search for each part of it would cross a long hole,
// or a long run of data, again and again, so the last answer is kept.
#pragma once

#include <stdint.h>

struct vhd_file;

// A hole from `from` to `begin`, and then data until `end`. Zeroed, it knows nothing.
struct vhd_found_data {
    struct vhd_file *file;
    uint64_t from, begin, end;
};

// Makes `found` cover `offset`. As vhd_file_find_data.
int vhd_found_data_seek(struct vhd_found_data *found, struct vhd_file *file, uint64_t offset);

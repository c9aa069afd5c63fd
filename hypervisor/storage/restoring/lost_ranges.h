// SPDX-License-Identifier: Apache-2.0
// The bytes of a file that a salvage could not recover. Zeroed, there are none.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct lost_range {
    uint64_t offset, end;
};

struct lost_ranges {
    struct lost_range *each; // ascending, and none touches another; the owner frees them
    size_t count;
};

// Makes a range lost, or intact again. One that does not end after its offset is empty.
void lost_ranges_set(struct lost_ranges *ranges, struct lost_range range, bool is_lost);

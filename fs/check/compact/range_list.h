// SPDX-License-Identifier: Apache-2.0
// Ascending ranges of a group's blocks, stored as the lengths of gaps and ranges: one byte for each
// that is shorter than 128 blocks. Pure.
#pragma once

#include <stdbool.h>
#include <stdint.h>

// Zeroed it is empty.
struct range_list {
    struct range_page *pages;
    uint32_t page_count, capacity;
    uint32_t stored_end;           // of the last range in the pages
    uint32_t last_start, last_end; // a range behind those, which may still grow
};

void range_list_deinit(struct range_list *list);
// Not empty, and not before the end of the last one.
void range_list_add(struct range_list *list, uint32_t start, uint32_t end);
bool range_list_overlaps(const struct range_list *list, uint32_t start, uint32_t end);

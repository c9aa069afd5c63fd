// SPDX-License-Identifier: Apache-2.0
// Sorting an array while it grows, for a thread that must not sort all of it at once.
#pragma once

#include <stddef.h>

// The first `sorted_count` of `count` items are in order, and afterwards all are. It compares about
// as often as a sort of the others would. `compare` is that of qsort(3).
void sort_appended(void *items, size_t sorted_count, size_t count, size_t item_bytes,
                   int (*compare)(const void *a, const void *b));

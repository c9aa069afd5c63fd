// SPDX-License-Identifier: Apache-2.0
// The test data. Each 512 bytes carry a mark, their own offset on the LUN, a version, and bytes
// that follow from those. So stale, misplaced and torn data shows, and cleaning up can tell what is
// ours. Offsets and lengths are multiples of PATTERN_BYTES, and buffers are aligned for I/O.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { PATTERN_BYTES = 512 };

// Version 0 is zeroes.
void pattern_fill(void *buffer, size_t length, uint64_t offset, uint64_t version);
bool pattern_matches(const void *buffer, size_t length, uint64_t offset, uint64_t version);
// Whether each 512 bytes are intact, and of this version or a later one.
bool pattern_is_at_least(const void *buffer, size_t length, uint64_t offset, uint64_t version);
// Whether each 512 bytes have the mark or are zeroes.
bool pattern_is_ours(const void *buffer, size_t length);

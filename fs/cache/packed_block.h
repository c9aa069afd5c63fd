// SPDX-License-Identifier: Apache-2.0
// A block without its runs of zeroes: of most inodes a tenth is left. Pure.
#pragma once

#include <stddef.h>

struct packed_block;

// Of 4096 bytes; the caller's, for free(3). Never NULL.
struct packed_block *packed_block_new(const void *bytes);
size_t packed_block_bytes(const struct packed_block *packed);
// Into 4096 zeroes.
void packed_block_unpack(const struct packed_block *packed, void *bytes);

// SPDX-License-Identifier: Apache-2.0
// For a file that adds to a uthash table of the metadata thread which may grow very large.
//
// uthash doubles its buckets in one step, which takes about 12 ms for each 100,000 elements (rule
// P4). With this header a table stops doubling at HASH_BUCKETS_MAX, and its chains get longer
// instead: four elements at half a million.
#pragma once

#include <uthash.h>

enum { HASH_BUCKETS_MAX = 1 << 17 };

#undef uthash_expand_fyi
#define uthash_expand_fyi(table) ((table)->noexpand |= (table)->num_buckets >= HASH_BUCKETS_MAX)

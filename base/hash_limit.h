// SPDX-License-Identifier: Apache-2.0
// For a file that adds to a uthash table of the metadata thread which may grow very large.
//
// uthash doubles its buckets in one step, which takes 12 to 20 ms for each 100,000 elements, and
// the tables of locks and blocks tend to do so in the same slice (rule P4). With this header a
// table that reaches HASH_BUCKETS_LEAP, with some 10,000 elements, gets HASH_BUCKETS_MAX (2 MiB) at
// once and is never rehashed again. Its chains get longer instead: four elements at half a million.
#pragma once

#include <uthash.h>

enum {
    HASH_BUCKETS_LEAP = 1 << 12,
    HASH_BUCKETS_MAX_LOG2 = 17,
    HASH_BUCKETS_MAX = 1 << HASH_BUCKETS_MAX_LOG2,
};

// Called by uthash after each doubling.
void hash_limit_after_doubling(UT_hash_table *table);

#undef uthash_expand_fyi
#define uthash_expand_fyi(table) hash_limit_after_doubling(table)

// SPDX-License-Identifier: Apache-2.0
#include "base/hash_limit.h"

#include <stdlib.h>

#include "base/memory.h"

static void move_chain(UT_hash_handle *handle, UT_hash_bucket *buckets)
{
    while (handle != NULL) {
        UT_hash_handle *next = handle->hh_next;
        UT_hash_bucket *bucket = &buckets[handle->hashv % HASH_BUCKETS_MAX];
        handle->hh_prev = NULL;
        handle->hh_next = bucket->hh_head;
        if (bucket->hh_head != NULL)
            bucket->hh_head->hh_prev = handle;
        bucket->hh_head = handle;
        bucket->count++;
        handle = next;
    }
}

void hash_limit_after_doubling(UT_hash_table *table)
{
    if (table->num_buckets < HASH_BUCKETS_LEAP)
        return;
    UT_hash_bucket *buckets = memory_new(HASH_BUCKETS_MAX * sizeof(*buckets));
    for (unsigned i = 0; i < table->num_buckets; i++)
        move_chain(table->buckets[i].hh_head, buckets);
    free(table->buckets);
    table->buckets = buckets;
    table->num_buckets = HASH_BUCKETS_MAX;
    table->log2_num_buckets = HASH_BUCKETS_MAX_LOG2;
    table->noexpand = 1;
}

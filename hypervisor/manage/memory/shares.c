// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/memory/shares.h"

// A guest can grow by so much, and an eighth, before it is looked at again.
enum { HEADROOM_BYTES = 32 << 20, STEP_BYTES = 2 << 20, LIMIT_BITS = 40 };

static uint64_t give(struct memory_claim *claims, size_t count, uint64_t bytes_a_share)
{
    uint64_t all = 0;
    for (struct memory_claim *claim = claims; claim < claims + count; claim++) {
        uint64_t least = claim->needed_bytes + claim->needed_bytes / 8 + HEADROOM_BYTES;
        uint64_t bytes = bytes_a_share * claim->shares;
        bytes = (bytes > least ? bytes : least) / STEP_BYTES * STEP_BYTES;
        bytes = bytes > claim->reserved_bytes ? bytes : claim->reserved_bytes;
        claim->given_bytes = bytes < claim->limit_bytes ? bytes : claim->limit_bytes;
        all += claim->given_bytes;
    }
    return all;
}

uint64_t memory_divide(struct memory_claim *claims, size_t count, uint64_t pool_bytes)
{
    uint64_t bytes_a_share = 0;
    for (uint64_t bit = UINT64_C(1) << LIMIT_BITS; bit > 0; bit /= 2) {
        if (give(claims, count, bytes_a_share + bit) <= pool_bytes)
            bytes_a_share += bit;
    }
    return give(claims, count, bytes_a_share);
}

// SPDX-License-Identifier: Apache-2.0
// A range of the volume that is dealt out to its first LUNs in turn, a stripe each. It is a
// permutation of addresses, before they are looked up among LUNs that stand one behind the other:
//
//   volume   │ head │ a b c d e f │ tail │       3 LUNs, 2 rows
//   linear   │ head │ a d ┃ b e ┃ c f │ tail │
//   LUN      └─ first ────┸ 2nd ┸─ third ────┘
//
// So what stands before it (superblock, slots, journals) or behind (growth, added LUNs) is as ever.
#pragma once

#include <stdint.h>

enum { STRIPE_BYTES = 1 << 20 };

// All 0: nothing is striped.
struct stripes {
    uint64_t start;     // bytes of the volume
    uint64_t row_count; // stripes on each LUN
    uint32_t lun_count;
};

// The linear address of the volume's byte `offset`. `*run`, a length from there on, is cut to what
// follows it there. Pure.
static inline uint64_t stripes_to_linear(const struct stripes *stripes, uint64_t offset,
                                         uint64_t *run)
{
    if (offset < stripes->start) {
        *run = *run < stripes->start - offset ? *run : stripes->start - offset;
        return offset;
    }
    uint64_t stripe = (offset - stripes->start) / STRIPE_BYTES;
    uint64_t inside = (offset - stripes->start) % STRIPE_BYTES;
    if (stripe >= stripes->row_count * stripes->lun_count)
        return offset;
    *run = *run < STRIPE_BYTES - inside ? *run : STRIPE_BYTES - inside;
    stripe = stripe % stripes->lun_count * stripes->row_count + stripe / stripes->lun_count;
    return stripes->start + stripe * STRIPE_BYTES + inside;
}

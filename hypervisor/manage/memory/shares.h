// SPDX-License-Identifier: Apache-2.0
// How a node's memory is divided among machines that have more together. Each gets what is reserved
// for it, and what its guest cannot do without; beyond that they stand to each other as their
// shares do, up to their limits (Waldspurger, "Memory Resource Management in VMware ESX Server",
// 2002). Pure.
#pragma once

#include <stddef.h>
#include <stdint.h>

struct memory_claim {
    uint64_t reserved_bytes, limit_bytes;
    uint64_t needed_bytes; // all but what is free, or a cache, in the guest
    uint64_t shares;       // 1 or more
    uint64_t given_bytes;  // the result
};

// Returns what is given in all: more than the pool only if reservations and needs are.
uint64_t memory_divide(struct memory_claim *claims, size_t count, uint64_t pool_bytes);

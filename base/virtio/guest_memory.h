// SPDX-License-Identifier: Apache-2.0
// A guest's memory as it is mapped here, and the only way from an address that a guest or its
// hypervisor names to a byte: what lies outside of the regions is refused. The table belongs to
// whoever fills it; it does not change while anybody looks things up.
//
//   guest address 0x1_0000_0000 ──┐   region: where the guest has it, where the front end has it,
//   front end's   0x7f12_3400_0000┴──►        where we have it
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { GUEST_REGIONS_MAX = 32, GUEST_PAGE_BYTES = 4096, GUEST_LOG_GROUP_PAGES = 4096 };

struct guest_region {
    uint64_t guest_address;
    uint64_t user_address; // in the front end's process
    uint64_t length;       // > 0; none of the addresses wraps
    uint8_t *bytes;
};

struct guest_memory {
    unsigned count;
    struct guest_region regions[GUEST_REGIONS_MAX];
    // Pages that we write to are marked here while the guest is being moved: a bit a page, from
    // guest address 0 on. NULL: nobody wants to know.
    uint8_t *log;
    uint64_t log_bytes;
    uint64_t *log_groups; // a bit for each group of pages with a mark; may be NULL
};

// Adds a region. False if there are too many, it is empty, wraps, or overlaps another one.
bool guest_memory_add(struct guest_memory *memory, const struct guest_region *region);

// The byte at a guest address, and in *run how many follow it in its region (at least 1). NULL:
// there is none.
void *guest_memory_at(const struct guest_memory *memory, uint64_t guest_address, uint64_t *run);
// The byte at an address of the front end's, if all of `length` bytes from there are in one region.
void *guest_memory_at_user(const struct guest_memory *memory, uint64_t user_address,
                           uint64_t length);

// `length` bytes from `bytes` on, which were found by a look-up, have been written. Any thread.
void guest_memory_mark(const struct guest_memory *memory, const void *bytes, uint64_t length);
// The same for bytes that are known by a guest address, which may lie outside of the regions.
void guest_memory_mark_address(const struct guest_memory *memory, uint64_t guest_address,
                               uint64_t length);

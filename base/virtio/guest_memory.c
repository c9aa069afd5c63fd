// SPDX-License-Identifier: Apache-2.0
#include "base/virtio/guest_memory.h"

static bool wraps(uint64_t address, uint64_t length)
{
    return address + (length - 1) < address;
}

static bool overlap(uint64_t a, uint64_t b, uint64_t a_length, uint64_t b_length)
{
    return a < b ? b - a < a_length : a - b < b_length;
}

bool guest_memory_add(struct guest_memory *memory, const struct guest_region *region)
{
    if (memory->count == GUEST_REGIONS_MAX || region->length == 0 ||
        wraps(region->guest_address, region->length) || wraps(region->user_address, region->length))
        return false;
    for (unsigned i = 0; i < memory->count; i++) {
        const struct guest_region *other = &memory->regions[i];
        if (overlap(region->guest_address, other->guest_address, region->length, other->length) ||
            overlap(region->user_address, other->user_address, region->length, other->length))
            return false;
    }
    memory->regions[memory->count++] = *region;
    return true;
}

void *guest_memory_at(const struct guest_memory *memory, uint64_t guest_address, uint64_t *run)
{
    for (unsigned i = 0; i < memory->count; i++) {
        const struct guest_region *region = &memory->regions[i];
        uint64_t offset = guest_address - region->guest_address;
        if (offset >= region->length)
            continue;
        *run = region->length - offset;
        return region->bytes + offset;
    }
    return NULL;
}

void *guest_memory_at_user(const struct guest_memory *memory, uint64_t user_address,
                           uint64_t length)
{
    for (unsigned i = 0; i < memory->count; i++) {
        const struct guest_region *region = &memory->regions[i];
        uint64_t offset = user_address - region->user_address;
        if (offset < region->length && length <= region->length - offset)
            return region->bytes + offset;
    }
    return NULL;
}

void guest_memory_mark_address(const struct guest_memory *memory, uint64_t guest_address,
                               uint64_t length)
{
    if (memory->log == NULL || length == 0)
        return;
    uint64_t last = (guest_address + length - 1) / GUEST_PAGE_BYTES;
    for (uint64_t page = guest_address / GUEST_PAGE_BYTES; page <= last; page++) {
        if (page / 8 >= memory->log_bytes)
            return;
        // Release: the front end copies the page as soon as it sees the bit.
        __atomic_fetch_or(&memory->log[page / 8], (uint8_t)(1 << page % 8), __ATOMIC_RELEASE);
        uint64_t group = page / GUEST_LOG_GROUP_PAGES;
        if (memory->log_groups != NULL)
            __atomic_fetch_or(&memory->log_groups[group / 64], UINT64_C(1) << group % 64,
                              __ATOMIC_RELEASE);
    }
}

void guest_memory_mark(const struct guest_memory *memory, const void *bytes, uint64_t length)
{
    if (memory->log == NULL)
        return;
    for (unsigned i = 0; i < memory->count; i++) {
        const struct guest_region *region = &memory->regions[i];
        uint64_t offset = (uint64_t)((uintptr_t)bytes - (uintptr_t)region->bytes);
        if (offset < region->length)
            guest_memory_mark_address(memory, region->guest_address + offset, length);
    }
}

// SPDX-License-Identifier: Apache-2.0
#include "fs/export/vhost/vhost_memory.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "fs/export/vhost/guest_fault.h"

// What an offset must be a multiple of.
static uint64_t page_bytes(int descriptor)
{
    struct statfs found;
    bool is_huge = fstatfs(descriptor, &found) == 0 && found.f_type == HUGETLBFS_MAGIC;
    return is_huge ? (uint64_t)found.f_bsize : GUEST_PAGE_BYTES;
}

// Else its pages would be zeros from the start (fs/export/vhost/guest_fault.h).
static bool is_long_enough(int descriptor, uint64_t end)
{
    struct stat found;
    return fstat(descriptor, &found) == 0 && (uint64_t)found.st_size >= end;
}

const char *vhost_mapping_make(struct vhost_mapping *mapping, int descriptor, uint64_t offset,
                               uint64_t length)
{
    if (descriptor < 0)
        return "a shared memory region has no file descriptor";
    if (length == 0 || offset + length < offset || !is_long_enough(descriptor, offset + length))
        return "a shared memory region is smaller than its declared size";
    uint64_t page = page_bytes(descriptor);
    uint64_t before = offset % page;
    size_t whole = (size_t)((before + length + page - 1) / page * page);
    void *base = mmap(NULL, whole, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, descriptor,
                      (off_t)(offset - before));
    if (base == MAP_FAILED)
        return "shared memory cannot be mapped";
    int copy = fcntl(descriptor, F_DUPFD_CLOEXEC, 0);
    if (copy < 0 || !guest_fault_note(base, whole, page)) {
        if (copy >= 0)
            close(copy);
        munmap(base, whole);
        return "too many shared memory regions or open files";
    }
    munlock(base, whole);
    // The worker never forks (rule 17), and a dump of it must not hold a guest's memory.
    madvise(base, whole, MADV_DONTDUMP);
    *mapping = (struct vhost_mapping){base, whole, (uint8_t *)base + before, copy, offset, length};
    return NULL;
}

void vhost_mapping_end(struct vhost_mapping *mapping)
{
    if (mapping->base != NULL) {
        guest_fault_forget(mapping->base);
        munmap(mapping->base, mapping->length);
        close(mapping->descriptor);
    }
    *mapping = (struct vhost_mapping){0};
}

const char *vhost_mappings_add(struct vhost_mappings *memory,
                               const struct vhost_user_region *region, int descriptor)
{
    struct vhost_mapping mapping;
    const char *why = vhost_mapping_make(&mapping, descriptor, region->mmap_offset, region->length);
    if (why != NULL)
        return why;
    struct guest_region added = {region->guest_address, region->user_address, region->length,
                                 mapping.bytes};
    if (!guest_memory_add(&memory->guest, &added)) {
        vhost_mapping_end(&mapping);
        return "memory regions overlap, or there are too many";
    }
    memory->mappings[memory->guest.count - 1] = mapping;
    return NULL;
}

const char *vhost_mappings_remove(struct vhost_mappings *memory,
                                  const struct vhost_user_region *region)
{
    struct guest_memory *guest = &memory->guest;
    for (unsigned i = 0; i < guest->count; i++) {
        if (guest->regions[i].guest_address != region->guest_address ||
            guest->regions[i].user_address != region->user_address ||
            guest->regions[i].length != region->length)
            continue;
        vhost_mapping_end(&memory->mappings[i]);
        guest->count--;
        guest->regions[i] = guest->regions[guest->count];
        memory->mappings[i] = memory->mappings[guest->count];
        return NULL;
    }
    return "it tried to remove an unknown memory region";
}

void vhost_mappings_clear(struct vhost_mappings *memory)
{
    while (memory->guest.count > 0)
        vhost_mapping_end(&memory->mappings[--memory->guest.count]);
}

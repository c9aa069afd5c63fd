// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/devices/guest_ram.h"

#include <errno.h>
#include <linux/memfd.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { PAGE_BYTES = 4096 };

const char *const guest_pages_names[] = {
    [GUEST_PAGES_SMALL] = "4k", [GUEST_PAGES_THP] = "thp", [GUEST_PAGES_HUGETLB] = "hugetlb"};

bool guest_pages_parse(const char *text, enum guest_pages *pages)
{
    for (*pages = GUEST_PAGES_SMALL; text != NULL && *pages <= GUEST_PAGES_HUGETLB; ++*pages) {
        if (strcmp(text, guest_pages_names[*pages]) == 0)
            return true;
    }
    return false;
}

// A page of hugetlb that was not reserved may be missing when the guest touches it.
static int map_region(struct guest_ram *ram, uint64_t address, uint64_t offset, uint64_t length)
{
    int flags = ram->pages == GUEST_PAGES_HUGETLB ? MAP_SHARED : MAP_SHARED | MAP_NORESERVE;
    void *bytes = mmap(NULL, length, PROT_READ | PROT_WRITE, flags, ram->file, (off_t)offset);
    if (bytes == MAP_FAILED)
        return -errno;
    if (ram->pages == GUEST_PAGES_THP)
        madvise(bytes, length, MADV_HUGEPAGE);
    ram->regions[ram->region_count++] = (struct guest_ram_region){address, length, bytes, offset};
    return 0;
}

static int map_all(struct guest_ram *ram, uint64_t bytes)
{
    uint64_t low = bytes < GUEST_RAM_LOW_END ? bytes : GUEST_RAM_LOW_END;
    if (ftruncate(ram->file, (off_t)bytes) != 0)
        return -errno;
    int result = map_region(ram, 0, 0, low);
    if (result == 0 && bytes > low)
        result = map_region(ram, GUEST_RAM_HIGH_BEGIN, low, bytes - low);
    return result;
}

int guest_ram_init(struct guest_ram *ram, uint64_t bytes, enum guest_pages pages)
{
    unsigned huge = pages == GUEST_PAGES_HUGETLB ? MFD_HUGETLB | MFD_HUGE_2MB : 0;
    *ram = (struct guest_ram){.file = memfd_create("guest memory", MFD_CLOEXEC | huge),
                              .pages = pages};
    if (ram->file < 0)
        return -errno;
    int result = map_all(ram, bytes);
    if (result != 0)
        guest_ram_deinit(ram);
    return result;
}

int guest_ram_borrow(struct guest_ram *ram, int file, uint64_t bytes, enum guest_pages pages)
{
    *ram = (struct guest_ram){.file = file, .pages = pages};
    int result = map_region(ram, 0, 0, bytes);
    if (result != 0)
        guest_ram_deinit(ram);
    return result;
}

int guest_ram_add(struct guest_ram *ram, uint64_t bytes)
{
    const uint64_t alignment = UINT64_C(2) << 30; // of what Linux adds at a time, at most
    const struct guest_ram_region *last = &ram->regions[ram->region_count - 1];
    uint64_t end = last->address + last->length, offset = last->offset + last->length;
    uint64_t address = end < GUEST_RAM_HIGH_BEGIN ? GUEST_RAM_HIGH_BEGIN
                                                  : (end + alignment - 1) / alignment * alignment;
    if (bytes == 0)
        return 0;
    if (ftruncate(ram->file, (off_t)(offset + bytes)) != 0)
        return -errno;
    return map_region(ram, address, offset, bytes);
}

void guest_ram_deinit(struct guest_ram *ram)
{
    for (unsigned i = 0; i < ram->region_count; i++)
        munmap(ram->regions[i].bytes, ram->regions[i].length);
    close(ram->file);
    *ram = (struct guest_ram){.file = -1};
}

void *guest_ram_at(const struct guest_ram *ram, uint64_t address, uint64_t length)
{
    for (unsigned i = 0; i < ram->region_count; i++) {
        const struct guest_ram_region *region = &ram->regions[i];
        if (address >= region->address && address - region->address <= region->length &&
            length <= region->length - (address - region->address))
            return region->bytes + (address - region->address);
    }
    return NULL;
}

void guest_ram_release(const struct guest_ram *ram, void *bytes, uint64_t length)
{
    const uintptr_t mask = PAGE_BYTES - 1;
    uintptr_t first = ((uintptr_t)bytes + mask) & ~mask, end = ((uintptr_t)bytes + length) & ~mask;
    // If it fails the host has less memory, and the guest no harm.
    if (first < end && ram->pages != GUEST_PAGES_HUGETLB)
        madvise((void *)first, end - first, MADV_REMOVE);
}

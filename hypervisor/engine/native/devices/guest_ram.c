// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/guest_ram.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/userfaultfd.h>
#include <string.h>
#include <strings.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "hypervisor/vm/hardware/memory_file.h"

enum { READ_WRITE = PROT_READ | PROT_WRITE, PRIVATE = MAP_PRIVATE | MAP_NORESERVE };
enum { BASE_PIECES = 512 }; // of 2 MiB they are whole pages

// A host that does not follow it has small pages, each by itself.
void guest_ram_advise(const struct guest_ram *ram, bool has_lent)
{
    bool is_huge = ram->pages == GUEST_PAGES_THP && guest_ram_can_be_shared(ram) && !has_lent;
    if (ram->pages != GUEST_PAGES_HUGETLB)
        madvise(ram->bytes, ram->length, is_huge ? MADV_HUGEPAGE : MADV_NOHUGEPAGE);
    if (ram->pages == GUEST_PAGES_KSM)
        madvise(ram->bytes, ram->length, MADV_MERGEABLE);
}

// A page of hugetlb that was not reserved may be missing when the guest touches it.
static int map_all(struct guest_ram *ram)
{
    int flags = ram->is_private                     ? PRIVATE | MAP_ANONYMOUS
                : ram->pages == GUEST_PAGES_HUGETLB ? MAP_SHARED
                                                    : MAP_SHARED | MAP_NORESERVE;
    if (ram->file < 0 || ftruncate(ram->file, (off_t)ram->length) != 0)
        return -errno;
    void *bytes = mmap(NULL, ram->length, READ_WRITE, flags, ram->is_private ? -1 : ram->file, 0);
    if (bytes == MAP_FAILED)
        return -errno;
    ram->bytes = bytes;
    guest_ram_advise(ram, false);
    return 0;
}

static void add_region(struct guest_ram *ram, uint64_t address, uint64_t offset, uint64_t end)
{
    if (offset < end)
        ram->regions[ram->region_count++] =
            (struct guest_ram_region){address, end - offset, ram->bytes + offset, offset};
}

int guest_ram_init(struct guest_ram *ram, uint64_t bytes, uint64_t spare_bytes,
                   enum guest_pages pages)
{
    return guest_ram_init_from(ram, memory_file_open(MEMORY_FILE_NAME, pages), bytes, spare_bytes,
                               pages);
}

int guest_ram_init_from(struct guest_ram *ram, int file, uint64_t bytes, uint64_t spare_bytes,
                        enum guest_pages pages)
{
    uint64_t low = bytes < GUEST_RAM_LOW_END ? bytes : GUEST_RAM_LOW_END;
    *ram = (struct guest_ram){.file = file,
                              .length = bytes + spare_bytes,
                              .is_private = pages == GUEST_PAGES_KSM,
                              .faults = -1,
                              .pages = pages};
    int result = map_all(ram);
    if (result != 0) {
        guest_ram_deinit(ram);
        return result;
    }
    add_region(ram, 0, 0, low);
    add_region(ram, GUEST_RAM_HIGH_BEGIN, low, bytes);
    return 0;
}

void guest_ram_set_video(struct guest_ram *ram, uint64_t bytes)
{
    uint64_t offset = ram->length - bytes;
    ram->video = (struct guest_ram_region){0, bytes, ram->bytes + offset, offset};
}

void guest_ram_add_spare(struct guest_ram *ram)
{
    const uint64_t alignment = UINT64_C(2) << 30; // of what Linux adds at a time, at most
    const struct guest_ram_region *last = &ram->regions[ram->region_count - 1];
    uint64_t end = last->address + last->length;
    uint64_t address = end < GUEST_RAM_HIGH_BEGIN ? GUEST_RAM_HIGH_BEGIN
                                                  : (end + alignment - 1) / alignment * alignment;
    add_region(ram, address, last->offset + last->length, ram->length - ram->video.length);
}

void guest_ram_deinit(struct guest_ram *ram)
{
    if (ram->bytes != NULL)
        munmap(ram->bytes, ram->length);
    guest_ram_complete(ram);
    close(ram->file);
    *ram = (struct guest_ram){.file = -1, .faults = -1};
}

// Only pieces with data are the base's: who touches a hole of it fills that, besides his own page.
int guest_ram_link(struct guest_ram *ram, int base)
{
    const off_t piece = (off_t)(ram->length / BASE_PIECES);
    close(ram->file);
    ram->file = base;
    ram->is_private = true;
    if (mmap(ram->bytes, ram->length, READ_WRITE, PRIVATE | MAP_FIXED | MAP_ANONYMOUS, -1, 0) ==
        MAP_FAILED)
        return -errno;
    for (off_t at = 0; (at = lseek(base, at, SEEK_DATA)) >= 0; at += piece) {
        at -= at % piece;
        if ((uint64_t)at >= ram->length)
            return -EFBIG;
        if (mmap(ram->bytes + at, (size_t)piece, READ_WRITE, PRIVATE | MAP_FIXED, base, at) ==
            MAP_FAILED)
            return -errno;
    }
    if (errno != ENXIO)
        return -errno;
    guest_ram_advise(ram, false);
    return 0;
}

void guest_ram_await_pages(struct guest_ram *ram)
{
    struct uffdio_api api = {.api = UFFD_API};
    struct uffdio_register all = {.range = {(uintptr_t)ram->bytes, ram->length},
                                  .mode = UFFDIO_REGISTER_MODE_MISSING};
    if (ram->pages == GUEST_PAGES_HUGETLB)
        return;
    ram->faults = (int)syscall(SYS_userfaultfd, O_CLOEXEC | O_NONBLOCK);
    guest_ram_advise(ram, false);
    if (ram->faults >= 0 && ioctl(ram->faults, UFFDIO_API, &api) == 0 &&
        ioctl(ram->faults, UFFDIO_REGISTER, &all) == 0)
        guest_ram_release(ram, ram->bytes, ram->length);
    else
        guest_ram_complete(ram);
}

void guest_ram_complete(struct guest_ram *ram)
{
    if (ram->faults >= 0)
        close(ram->faults);
    ram->faults = -1;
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
    const uintptr_t mask = GUEST_RAM_PAGE_BYTES - 1;
    uintptr_t first = ((uintptr_t)bytes + mask) & ~mask, end = ((uintptr_t)bytes + length) & ~mask;
    // If it fails the host has less memory, and the guest no harm.
    if (first < end && ram->pages != GUEST_PAGES_HUGETLB)
        madvise((void *)first, end - first, ram->is_private ? MADV_DONTNEED : MADV_REMOVE);
}

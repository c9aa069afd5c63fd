// SPDX-License-Identifier: Apache-2.0
// The guest's memory, and the only place where an address of the guest becomes one of ours.
//
//   0 ─ low ─► 3 GiB        hole: devices, APICs        4 GiB ─ high ─►
//
// It is one memfd: a vhost-user back end maps the same pages. It is never a mapping of a file on
// lunfs, whose daemon would have to serve faults of its own lanes (docs/protocols.md, rule 22).
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { GUEST_RAM_REGIONS_MAX = 3 };

#define GUEST_RAM_LOW_END    UINT64_C(0xc0000000)
#define GUEST_RAM_HIGH_BEGIN UINT64_C(0x100000000)

struct guest_ram_region {
    uint64_t address; // of the guest
    uint64_t length;
    uint8_t *bytes;  // ours
    uint64_t offset; // in the memfd
};

// Of the host. Transparent huge ones need "advise" in
// /sys/kernel/mm/transparent_hugepage/shmem_enabled, and are small ones without; hugetlb's 2 MiB
// come from the pool vm.nr_hugepages, all at the start.
enum guest_pages { GUEST_PAGES_SMALL, GUEST_PAGES_THP, GUEST_PAGES_HUGETLB };
extern const char *const guest_pages_names[];
bool guest_pages_parse(const char *text, enum guest_pages *pages); // NULL is none

// Where devices mark the pages that they write to while the machine moves: a bit a page, from the
// guest's address 0 on. A device looks at it when it starts.
struct guest_ram_log {
    uint8_t *bits; // NULL: nobody wants to know
    uint64_t bytes;
    int file; // has them at its beginning, for other processes
};

struct guest_ram {
    struct guest_ram_log log;
    int file; // the memfd
    enum guest_pages pages;
    struct guest_ram_region regions[GUEST_RAM_REGIONS_MAX];
    unsigned region_count;
};

// `bytes`: a multiple of the pages' size. 0 or a negative errno, with nothing left behind.
int guest_ram_init(struct guest_ram *ram, uint64_t bytes, enum guest_pages pages);
// Another process's memfd, which is ours in any case, as one region from 0 on. The same.
int guest_ram_borrow(struct guest_ram *ram, int file, uint64_t bytes, enum guest_pages pages);
// One more region behind the others, if `bytes` are more than none. 0 or a negative errno.
int guest_ram_add(struct guest_ram *ram, uint64_t bytes);
void guest_ram_deinit(struct guest_ram *ram);
// [address, address + length) if all of it is memory, in one region; else NULL. Valid as long as
// `ram`. The guest may change what stands there at any time: what is decided about is copied first.
void *guest_ram_at(const struct guest_ram *ram, uint64_t address, uint64_t length);
// Gives the whole pages of a part of the memory, by our address, back to the host: they are zeros
// from then on, and take no room until somebody writes to them. Those of hugetlb stay as they are:
// they would not be reserved any more.
void guest_ram_release(const struct guest_ram *ram, void *bytes, uint64_t length);

// SPDX-License-Identifier: Apache-2.0
// The guest's memory, and the only place where an address of the guest becomes one of ours.
//
//   0 ─ low ─► 3 GiB        hole: devices, APICs        4 GiB ─ high ─►
//
// It is one memfd: a vhost-user back end maps the same pages. It is never a mapping of a file on
// lunfs, whose daemon would have to serve faults of its own lanes (docs/internals/safety-rules.md,
// rule 22). Memory that is private, or not all there yet, no other process may map: bounce.h.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "hypervisor/vm/hardware/machine_options.h"

enum { GUEST_RAM_REGIONS_MAX = 3 };

#define GUEST_RAM_LOW_END    UINT64_C(0xc0000000)
#define GUEST_RAM_HIGH_BEGIN UINT64_C(0x100000000)

struct guest_ram_region {
    uint64_t address; // of the guest
    uint64_t length;
    uint8_t *bytes;  // ours
    uint64_t offset; // in the memfd
};

// Where devices mark the pages that they write to while the machine moves: a bit a page, from the
// guest's address 0 on. A device looks at it when it starts.
struct guest_ram_log {
    uint8_t *bits; // NULL: nobody wants to know
    uint64_t bytes;
    int file;         // has them at its beginning, for other processes
    uint64_t *groups; // as guest_memory.log_groups; only this process marks them
};

struct guest_ram {
    struct guest_ram_log log;
    int file;       // the memfd
    uint8_t *bytes; // all regions, one behind the other as in the memfd
    uint64_t length;
    bool is_private; // the memfd has only what it began with
    int faults;      // a userfaultfd while pages are missing; else -1
    enum guest_pages pages;
    struct guest_ram_region regions[GUEST_RAM_REGIONS_MAX];
    unsigned region_count;
    // Video memory is the end of the memfd, so that it moves as RAM does, but it is no region: it
    // is where the guest has put it, and nowhere at address 0. Length 0: the VM has no VGA.
    struct guest_ram_region video;
    uint64_t *video_written; // a bit for each page that the VGA has written; a harvest clears it
};

// Both sizes are multiples of the pages'. 0 or a negative errno, with nothing left behind.
int guest_ram_init(struct guest_ram *ram, uint64_t bytes, uint64_t spare_bytes,
                   enum guest_pages pages);
// The same with the memfd of an earlier one, and what that holds. `file` is ours in any case.
int guest_ram_init_from(struct guest_ram *ram, int file, uint64_t bytes, uint64_t spare_bytes,
                        enum guest_pages pages);
// The last `bytes` of the spare ones are video memory. Before guest_ram_add_spare.
void guest_ram_set_video(struct guest_ram *ram, uint64_t bytes);
// The spare bytes, if there are any, become one more region behind the others.
void guest_ram_add_spare(struct guest_ram *ram);
void guest_ram_deinit(struct guest_ram *ram);

// It is private from now on, and begins as the memfd `base` is, which is ours in any case and never
// changes. 0 or a negative errno.
int guest_ram_link(struct guest_ram *ram, int base);
// All pages are missing, and who touches one waits for whoever serves `faults`. Nothing changes for
// hugetlb, or if the host refuses (it takes CAP_SYS_PTRACE).
void guest_ram_await_pages(struct guest_ram *ram);
// All have come. Until then `faults` stays open here, too: without it missing pages would be
// zeroes.
void guest_ram_complete(struct guest_ram *ram);
// Tells the host which pages to give from now on. To make a huge one it fills the gaps between
// small ones, so it must not while pages are missing, or the guest `has_lent` some.
void guest_ram_advise(const struct guest_ram *ram, bool has_lent);

static inline bool guest_ram_can_be_shared(const struct guest_ram *ram)
{
    return !ram->is_private && ram->faults < 0;
}
// [address, address + length) if all of it is memory, in one region; else NULL. Valid as long as
// `ram`. The guest may change what stands there at any time: what is decided about is copied first.
void *guest_ram_at(const struct guest_ram *ram, uint64_t address, uint64_t length);
// Gives the whole pages of a part of the memory, by our address, back to the host: they are zeros
// from then on, or as in the base, and take no room until somebody writes to them. Those of hugetlb
// stay as they are: they would not be reserved any more.
void guest_ram_release(const struct guest_ram *ram, void *bytes, uint64_t length);

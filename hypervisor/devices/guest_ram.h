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

struct guest_ram {
    int file; // the memfd
    struct guest_ram_region regions[GUEST_RAM_REGIONS_MAX];
    unsigned region_count;
};

// `bytes`: a multiple of 4096. 0 or a negative errno, with nothing left behind.
int guest_ram_init(struct guest_ram *ram, uint64_t bytes);
// One more region behind the others, if `bytes` are more than none. 0 or a negative errno.
int guest_ram_add(struct guest_ram *ram, uint64_t bytes);
void guest_ram_deinit(struct guest_ram *ram);
// [address, address + length) if all of it is memory, in one region; else NULL. Valid as long as
// `ram`. The guest may change what stands there at any time: what is decided about is copied first.
void *guest_ram_at(const struct guest_ram *ram, uint64_t address, uint64_t length);
// Gives the whole pages of a part of the memory, by our address, back to the host: they are zeros
// from then on, and take no room until somebody writes to them.
void guest_ram_release(void *bytes, uint64_t length);

// SPDX-License-Identifier: Apache-2.0
// Which pages of a guest's memory are still to be copied. Whoever moves the machine shares two maps
// with its process, in one memfd, a bit a page:
//
//   devices, lunfsd, vhost ─► │ log, by the guest's addresses │ dirty, by places in the memfd │
//                                            └───────── harvest ──────► ▲ ◄── KVM: the processors
//
// The mover clears what it copies, and does not look while a harvest is under way.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/machine/hot_pages.h"

struct dirty_pages {
    struct guest_ram_log log;
    uint64_t *words; // NULL: not mapped
    uint64_t word_count;
};

// For `memory_bytes`, a multiple of 2 MiB. The memfd, all clean; -1 and errno.
int dirty_pages_make(uint64_t memory_bytes);
// `file` is theirs in any case. False with errno.
bool dirty_pages_map(struct dirty_pages *pages, int file, uint64_t memory_bytes);
void dirty_pages_unmap(struct dirty_pages *pages); // of zeroes: nothing

// Adds what was written since the last one, and the hot pages if `hot` is in use; `ram` has the
// log. False with errno.
bool dirty_pages_harvest(struct dirty_pages *pages, int machine, const struct guest_ram *ram,
                         struct hot_pages *hot);
void dirty_pages_add(struct dirty_pages *pages, uint64_t page);
uint64_t dirty_pages_bytes(const struct dirty_pages *pages);
// Moves `*page` on to the next dirty one, which is clean from now on. False: there is none.
bool dirty_pages_take(struct dirty_pages *pages, uint64_t *page);

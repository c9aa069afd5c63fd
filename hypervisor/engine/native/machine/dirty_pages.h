// SPDX-License-Identifier: Apache-2.0
// Which pages of a guest's memory are still to be copied. Whoever moves the machine shares two maps
// with its process, in one memfd, a bit a page:
//
//   devices, lunfsd, vhost ─► │ log, by the guest's addresses │ dirty, by places in the memfd │
//                                            └───────── harvest ──────► ▲ ◄── KVM: the processors
//
// The mover clears what it copies, and does not look while a harvest is under way. Each map is
// summed up by a bit for each group of pages, so that clean memory costs no time.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/virtio/guest_memory.h"
#include "hypervisor/engine/native/devices/guest_ram.h"

enum { DIRTY_GROUP_WORDS = GUEST_LOG_GROUP_PAGES / 64 };

struct dirty_pages {
    struct guest_ram_log log;
    uint64_t *words; // NULL: not mapped
    uint64_t word_count;
    uint64_t *groups;
};

// For `memory_bytes`, a multiple of 2 MiB. The memfd, all clean; -1 and errno.
int dirty_pages_make(uint64_t memory_bytes);
// `file` is theirs in any case. False with errno.
bool dirty_pages_map(struct dirty_pages *pages, int file, uint64_t memory_bytes);
void dirty_pages_unmap(struct dirty_pages *pages); // of zeroes: nothing

// The first word from `word` on whose group is marked in `groups`; at least `end` if there is none.
uint64_t dirty_pages_skip_clean(const uint64_t *groups, uint64_t word, uint64_t end);
void dirty_pages_add_word(struct dirty_pages *pages, uint64_t word, uint64_t bits);
void dirty_pages_add(struct dirty_pages *pages, uint64_t page);
uint64_t dirty_pages_bytes(const struct dirty_pages *pages);
// Moves `*page` on to the next dirty one, which is clean from now on. False: there is none. It
// begins at 0.
bool dirty_pages_take(struct dirty_pages *pages, uint64_t *page);
// Sets or clears the marks of all groups of the log.
void dirty_pages_mark_log(struct dirty_pages *pages, bool is_marked);

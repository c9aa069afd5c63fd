// SPDX-License-Identifier: Apache-2.0
// One checkpoint in memory: the sections of the machine's state, and copies of pages.
//
//   │ state │ the disks' caches │ a number for each copy │ the copies │
//
// The pages of the first two are numbered behind those of the guest's memory. Only a standby keeps
// the caches here; a primary has copies of their changed pages.
//
// The primary's VM process fills one that it shares with its mover. A standby gathers one before it
// touches the guest's memory. There is room for all pages, but only what is used takes memory.
#pragma once

#include "hypervisor/engine/native/devices/cache/cache_image.h"
#include "hypervisor/link/section.h"
#include "hypervisor/vm/hardware/machine_options.h"

enum {
    CHECKPOINT_STATE_PAGES = 4096,
    CHECKPOINT_STATE_BYTES = CHECKPOINT_STATE_PAGES * GUEST_RAM_PAGE_BYTES,
    CHECKPOINT_EXTRA_PAGES = CHECKPOINT_STATE_PAGES + MACHINE_DISKS_MAX * CACHE_IMAGE_PAGES,
};

// The first page of a disk's cache, counted from the state's.
static inline uint64_t checkpoint_cache_page(unsigned disk)
{
    return CHECKPOINT_STATE_PAGES + (uint64_t)disk * CACHE_IMAGE_PAGES;
}

struct checkpoint {
    uint8_t *state; // NULL: not mapped
    uint64_t *numbers;
    uint8_t *copies;
    uint64_t capacity; // of both: the pages of the memory and the extra ones
    size_t state_at, state_end;
    uint64_t resident_count, recent_count, use_count; // for checkpoint_trim
};

// The section "epoch" that follows a checkpoint.
struct checkpoint_wire {
    le64_t epoch, state_bytes, page_count, pause_ns;
};

// The memfd for a VM of that size; -1 and errno.
int checkpoint_make(uint64_t memory_bytes);
// `file` stays the caller's. False with errno.
bool checkpoint_map(struct checkpoint *checkpoint, int file, uint64_t memory_bytes);
void checkpoint_unmap(struct checkpoint *checkpoint); // of zeroes: nothing
// Of the section that `from` got last. False with a `why`: it is none, or exceeds the checkpoint.
bool checkpoint_take_wire(const struct checkpoint *checkpoint, struct section_stream *from,
                          struct checkpoint_wire *wire);

static inline uint8_t *checkpoint_copy(const struct checkpoint *checkpoint, uint64_t index)
{
    return checkpoint->copies + index * GUEST_RAM_PAGE_BYTES;
}

// A stream that writes or reads the state. checkpoint_rewind starts it over, with that many bytes
// to read or of room. `state_at` says how far it has come.
void checkpoint_open_state(struct checkpoint *checkpoint, struct section_stream *stream,
                           struct text *why);
void checkpoint_rewind(struct checkpoint *checkpoint, size_t length);
// After each use, with the number of copies: frees the memory that no recent one has needed.
void checkpoint_trim(struct checkpoint *checkpoint, uint64_t count);

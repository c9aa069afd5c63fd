// SPDX-License-Identifier: Apache-2.0
// Which block of the archive a node overwrites with its full current block. Pure.
//
// There is no lock: waiting for one could get a stalled node fenced, and a dead holder would keep
// the history from recording its death. Instead the members divide the blocks by rendezvous
// hashing of their slots. Two nodes that have each other in their views never choose the same
// block, even if the views differ otherwise. If a delayed write of one still crosses that of a node
// that has just joined, one block of events is lost, and nothing else.
//
// A node whose share is full drops the oldest events of the classes (event_record_class) that take
// the most space in it. One class can therefore displace others from about half of the share.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/format/event_block.h"

enum { EVENT_CLASSES_MAX = 256 };

struct event_archive {
    const uint8_t *blocks;
    uint32_t block_count;
    uint32_t volume_seed;
};

struct event_eviction {
    uint32_t index; // of the block
    uint32_t class_count;
    uint32_t classes[EVENT_CLASSES_MAX]; // to drop; other records are at most half of the block
};

// `member_slots` has a bit for each member, and need not have that of `slot`.
bool event_archive_is_owner(uint32_t index, uint32_t slot, uint64_t member_slots);
// False if no block is this slot's.
bool event_archive_choose(const struct event_archive *archive, uint32_t slot, uint64_t member_slots,
                          struct event_eviction *eviction);
bool event_eviction_drops(const struct event_eviction *eviction, const struct event_record *record);

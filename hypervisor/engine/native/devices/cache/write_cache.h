// SPDX-License-Identifier: Apache-2.0
// A drive's storage behind the output gate (rule 85). While the gate is closed, each change goes
// into the disk's cache_image.h, and stays there until it is durable:
//
//   appended ─ its checkpoint is confirmed ─► executed ─ a flush of the storage ─► dropped
//      └─► a write completes                                a flush or discard completes ◄─┘
//
// Changes that overlap are executed in their order, and a read sees the cached ones. If the image
// is not replicated, a write completes only when it is dropped. A completed write that then fails
// makes the next flush fail. With an open gate, a request passes once no entry concerns it.
//
// The lock of the machine's devices is held by whoever calls these functions.
#pragma once

#include "hypervisor/engine/native/devices/cache/cache_image.h"
#include "hypervisor/engine/native/devices/output_gate.h"

struct write_cache_wires {
    struct block_storage behind; // with BLOCK_STORAGE_TAGS
    struct output_gate *gate;
    struct cache_image *image;
    void (*complete)(void *context, unsigned tag, bool is_good);
    void (*wake)(void *context); // write_cache_work is due; NULL: it follows each submit anyway
    void *context;
};

// Sets of tags have a bit for each.
struct write_cache {
    struct write_cache_wires wires;
    // The drive's requests.
    struct block_request requests[BLOCK_TAGS];
    uint8_t queue[BLOCK_TAGS]; // the changes that are not appended yet
    unsigned queue_first, queue_count;
    uint64_t entries[BLOCK_TAGS]; // that a tag of the next two sets is about
    uint32_t waiting;             // until its entry is dropped
    uint32_t reading;             // that entry and the later ones must stay until it is answered
    uint32_t done, failed;
    // Its own, by their tags less BLOCK_TAGS. The counts are from the image's first entry on.
    uint64_t executed[BLOCK_TAGS];
    uint32_t executing;
    uint64_t begun_count, flushing_count, durable_count;
    bool is_flushing;
};

// Returns what the drive uses in the place of `behind`.
struct block_storage write_cache_init(struct write_cache *cache,
                                      const struct write_cache_wires *wires);
// `behind` has answered. write_cache_work must follow.
void write_cache_hear(struct write_cache *cache, unsigned tag, bool is_good);
// Does all that can be done now, also when the gate lets more through. Only this completes requests
// that were cached.
void write_cache_work(struct write_cache *cache);

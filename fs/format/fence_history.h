// SPDX-License-Identifier: Apache-2.0
// The fence history: for each host, its latest incarnation that was fenced, with the time and the
// method. It is information for administrators and is never evidence for recovery. Pure.
//
// Block 6 of each slot holds the history as the slot's user knew it, so every block has one writer
// and needs no lock. The volume's history is the merge of all these blocks. Merging is commutative,
// associative and idempotent, so readers agree whatever the order and however old a block is.
//
// A record cannot be deleted, because an old block would bring it back. It is replaced by a
// *cleared* record of the same incarnation, which wins the merge.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/format/format.h"

enum {
    FENCE_HISTORY_LAYOUT = 1,
    FENCE_HISTORY_RECORDS_MAX = 64,
    FENCE_RECORD_NAME_BYTES = 30,
};

// Of two records of one incarnation, the one with the higher value wins.
enum fence_record_method {
    FENCE_RECORD_UNKNOWN = 1, // the writer saw only that the node was recovered
    FENCE_RECORD_DRAINED = 2,
    FENCE_RECORD_LEASE = 3,
    FENCE_RECORD_CONFIRMED = 4,
    FENCE_RECORD_COMMAND = 5,
    FENCE_RECORD_RESERVATION = 6,
    FENCE_RECORD_CLEARED = 7, // the host has mounted again, or was removed from the cluster
};

enum fence_cause {
    FENCE_CAUSE_UNKNOWN = 0,
    FENCE_CAUSE_LEFT_CLUSTER = 1,
    FENCE_CAUSE_DAEMON_STOPPED = 2,
    FENCE_CAUSE_COLD_START = 3,
};

struct fence_record_disk {
    le64_t incarnation;                    // 0
    le64_t time_s;                         // 8   since 1970, by the writer's clock
    le32_t node_id;                        // 16  never 0
    le32_t fencer_node_id;                 // 20  0: not known
    uint8_t method;                        // 24  enum fence_record_method
    uint8_t cause;                         // 25  enum fence_cause
    uint8_t name[FENCE_RECORD_NAME_BYTES]; // 26  terminated; empty if the name is too long
};
_Static_assert(sizeof(struct fence_record_disk) == 56, "fence record");

struct fence_history_disk {
    struct block_header_disk header;                             // 0    owner: the slot
    le32_t layout;                                               // 64   FENCE_HISTORY_LAYOUT
    le32_t record_count;                                         // 68
    struct fence_record_disk records[FENCE_HISTORY_RECORDS_MAX]; // 72
    uint8_t reserved[4096 - 3656];
};
_Static_assert(sizeof(struct fence_history_disk) == 4096, "fence history");

static inline uint64_t geometry_fence_history_block(const struct geometry *g, uint32_t slot)
{
    return geometry_heartbeat_block(g, slot) + 6;
}

struct fence_record {
    uint64_t incarnation;
    uint64_t time_s;
    uint32_t node_id;
    uint32_t fencer_node_id;
    enum fence_record_method method;
    enum fence_cause cause;
    char name[FENCE_RECORD_NAME_BYTES];
};

// Empty when zeroed.
struct fence_history {
    uint32_t count;
    struct fence_record records[FENCE_HISTORY_RECORDS_MAX]; // one for each host, by node id
};

// A record as it is shown, with the best names that the caller knows. "": not known.
struct fenced_host {
    struct fence_record record;
    char name[FORMAT_NODE_NAME_BYTES];
    char fencer_name[FORMAT_NODE_NAME_BYTES];
};

// Stores the name if it fits. A truncated name could be that of another host.
void fence_record_set_name(struct fence_record *record, const char *name);
// "lease", "reservation", ...
const char *fence_record_method_name(enum fence_record_method method);
// "it is no longer in the cluster", ...; "" if the cause is not known.
const char *fence_cause_text(enum fence_cause cause);

// Keeps the better of `record` and the host's present one. A full history keeps the highest
// incarnations, which are the most recent. A record of node 0, a local mount, is ignored.
void fence_history_add(struct fence_history *history, const struct fence_record *record);
void fence_history_merge(struct fence_history *history, const struct fence_history *other);
// Clears the record of this incarnation, whether it is added before or after this call.
void fence_history_clear(struct fence_history *history, uint32_t node_id, uint64_t incarnation);
// The host has mounted as `incarnation`: clears its record if that is of an earlier one.
void fence_history_note_mount(struct fence_history *history, uint32_t node_id,
                              uint64_t incarnation);
// The same for what a heartbeat block shows.
void fence_history_note_heartbeat(struct fence_history *history, uint32_t node_id,
                                  uint64_t incarnation, uint64_t recovered_incarnation);
bool fence_history_equal(const struct fence_history *a, const struct fence_history *b);
uint64_t fence_history_incarnation_max(const struct fence_history *history);

// Fills and seals all 4096 bytes.
void fence_history_encode(void *block, const struct geometry *g, uint32_t slot,
                          const struct fence_history *history);
// Merges a slot's block into `history`. Accepts any bytes. 0, or -ERROR_BLOCK_* with `history`
// unchanged if the block was never written, is torn or damaged, or has another layout.
int fence_history_merge_block(struct fence_history *history, const void *block,
                              const struct geometry *g, uint32_t slot);

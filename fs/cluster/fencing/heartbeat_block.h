// SPDX-License-Identifier: Apache-2.0
// The blocks of a node slot that the heartbeat writes and reads: the heartbeat itself and the
// mailbox. Pure; the structs stand in fs/format/format.h.
#pragma once

#include <stdint.h>

#include "fs/cluster/fencing/lease.h"
#include "fs/format/format.h"

enum { HEARTBEAT_REASON_BYTES = 128 };

// What a node sees of the volume's LUNs: the volume grows only to what all see.
struct lun_sight {
    uint64_t block_count; // 0: not told
    uint64_t lun_id;      // of the last LUN behind the first one; 0: there is only that
    uint32_t epoch;       // geometry.lun_epoch that it follows
};

struct heartbeat_content {
    uint64_t incarnation, beat, lamport, boot_ns, recovered_incarnation, version;
    struct lun_sight sight;
    int64_t wall_ns;
    enum heartbeat_state state;
    uint32_t node_id, lease_ms, beat_ms;
    uint32_t io_max_ms;     // 0: not published; HEARTBEAT_IO_UNBOUNDED
    bool is_of_old_release; // the writer is of a release before 0.4.0 (rule 88)
    uint8_t cluster_id[16];
    char node_name[FORMAT_NODE_NAME_BYTES];
};
// Fills all 4096 bytes and seals them.
void heartbeat_encode(uint8_t *block, const struct geometry *geometry, uint32_t slot,
                      const struct heartbeat_content *content);
// 0 or -ERROR_BLOCK_*. Text is terminated.
int heartbeat_decode(const uint8_t *block, const struct geometry *geometry, uint32_t slot,
                     struct heartbeat_content *content);

// The part of a valid block that a watcher of the slot needs.
struct lease_sighting heartbeat_sighting(const struct heartbeat_content *content);

struct mailbox_content {
    uint64_t victim_incarnation, writer_incarnation, version;
    int64_t wall_ns;
    uint32_t writer_slot, writer_node_id;
    char reason[HEARTBEAT_REASON_BYTES];
};

void mailbox_encode(uint8_t *block, const struct geometry *geometry, uint32_t slot,
                    const struct mailbox_content *content);
int mailbox_decode(const uint8_t *block, const struct geometry *geometry, uint32_t slot,
                   struct mailbox_content *content);
const char *heartbeat_state_text(enum heartbeat_state state);

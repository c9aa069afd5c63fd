// SPDX-License-Identifier: Apache-2.0
// Moves a migratable block export between standby and ownership (rule 63). blockdev_users.h has the
// decisions; this file orders them with the queue and the ownership record.
//
//   n1  QEMU drops its lock ───────────── asked: close the queue, look again, offer
//   n2  QEMU takes its lock, reads ─ held ─ asks n1 ····························· takes, serves
//
// On the export's own thread.
#pragma once

#include "fs/export/blockdev/blockdev_host.h"

struct blockdev_queue;

struct blockdev_handover {
    // As blockdev_users_find. The caller sets both functions, and the context, after
    // blockdev_handover_init.
    int (*find_users)(struct blockdev_handover *handover, const struct process_identity *known,
                      enum blockdev_search extent, struct blockdev_users *users);
    // Writes the device's page cache back, or drops it. False: that has not ended within a
    // second, and goes on.
    bool (*tend_cache)(struct blockdev_handover *handover, bool drops);
    void *context;
    // Set by the caller too. Nothing shows when such a QEMU stops, but a VM manager lets the
    // destination write only afterwards. So the owner obeys a request for the disk.
    bool has_no_image_lock;
    struct blockdev_host *host;
    struct blockdev_queue *queue;
    struct blockdev_writer writer;
    struct process_identity candidate; // probably the next writer, so it is looked at first
    struct process_identity rival;     // the last one that was reported
    unsigned other_count; // of the reviews that found the writes of a process that is no rival
    int writer_exit;      // readable when the writer has exited; -1: none
    bool must_review;     // the writer may have exited before it was watched
    bool is_owner;
    bool can_read; // in standby: the file is ready for reads
    // While requests wait for the disk:
    int pause_ms; // between two attempts; 0: none waits
    uint64_t deadline_ms, wait_ms_max;
};

// Opens the queue if the export is the owner already.
void blockdev_handover_init(struct blockdev_handover *handover, struct blockdev_host *host,
                            struct blockdev_queue *queue, const struct blockdev_writer *writer);
void blockdev_handover_deinit(struct blockdev_handover *handover);

// After any news, which includes `writer_exit`. Returns the milliseconds until it must be called
// again, or -1.
int blockdev_handover_step(struct blockdev_handover *handover, bool is_wanted);

// SPDX-License-Identifier: Apache-2.0
// Moves a migratable block export between standby and ownership (rule 63). ublk_users.h has the
// decisions; this file orders them with the queue and the ownership record.
//
//   n1  QEMU drops its lock ───────────── asked: close the queue, look again, offer
//   n2  QEMU takes its lock, reads ─ held ─ asks n1 ····························· takes, serves
//
// On the export's own thread.
#pragma once

#include "fs/export/ublk/ublk_host.h"

struct ublk_queue;

struct ublk_handover {
    // As ublk_users_find. The caller sets it, and the context, after ublk_handover_init.
    int (*find_users)(struct ublk_handover *handover, const struct process_identity *known,
                      bool is_quick, struct ublk_users *users);
    void *context;
    // Set by the caller too. Nothing shows when such a QEMU stops, but a VM manager lets the
    // destination write only afterwards. So the owner obeys a request for the disk.
    bool has_no_image_lock;
    struct ublk_host *host;
    struct ublk_queue *queue;
    struct ublk_writer writer;
    struct process_identity candidate; // probably the next writer, so it is looked at first
    int writer_exit;                   // readable when the writer has exited; -1: none
    bool must_review;                  // the writer may have exited before it was watched
    bool is_owner;
    bool can_read; // in standby: the file is ready for reads
    // While requests wait for the disk:
    int pause_ms; // between two attempts; 0: none waits
    uint64_t deadline_ms, wait_ms_max;
};

// Opens the queue if the export is the owner already.
void ublk_handover_init(struct ublk_handover *handover, struct ublk_host *host,
                        struct ublk_queue *queue, const struct ublk_writer *writer);
void ublk_handover_deinit(struct ublk_handover *handover);

// After any news, which includes `writer_exit`. Returns the milliseconds until it must be called
// again, or -1.
int ublk_handover_step(struct ublk_handover *handover, bool is_wanted);

// SPDX-License-Identifier: Apache-2.0
// What the thread of a block export reports to the metadata thread, and asks of it.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/export/ublk/ublk_users.h"

enum ublk_event {
    UBLK_ADDED,       // the device has `number`; an error result ends the start
    UBLK_STARTED,     // it is served, or `result` says why not
    UBLK_RESIZED,     // to `size_bytes`, with `result`
    UBLK_NOT_REMOVED, // because of `result`

    // Only for a migratable export. The queue is closed and drained for those with a star.
    UBLK_IS_OWNER,      // returns 1 or 0
    UBLK_PREPARE_READS, // * in standby
    UBLK_SAVE_WRITER,   // `writer`, for the next worker
    // * 0: this node owns the disk. -ESTALE: `writer` is refused, which an `is_final` attempt makes
    // lasting if another node keeps the disk. Otherwise the owner has been asked for it.
    UBLK_TAKE_DISK,
    UBLK_OFFER_DISK,   // *
    UBLK_RELEASE_DISK, // * also ends a refusal
};

struct ublk_report {
    enum ublk_event event;
    int result;
    bool is_of_link; // the error concerns the link
    uint32_t number;
    uint64_t size_bytes, features;
    struct ublk_writer writer;
    bool is_final;
};

struct ublk_host {
    // Returns when the metadata thread has handled the report: 0 or an error, unless noted above.
    int (*handle)(struct ublk_host *host, const struct ublk_report *report);
};

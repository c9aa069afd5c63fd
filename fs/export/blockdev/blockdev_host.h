// SPDX-License-Identifier: Apache-2.0
// What the thread of a block export reports to the metadata thread, and asks of it.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/export/blockdev/blockdev_users.h"

enum blockdev_event {
    BLOCKDEV_ADDED,       // the device has `number`; an error result ends the start
    BLOCKDEV_STARTED,     // it is served, or `result` says why not
    BLOCKDEV_RESIZED,     // to `size_bytes`, with `result`
    BLOCKDEV_NOT_REMOVED, // because of `result`
    BLOCKDEV_IS_NAMELESS, // returns 1 if its file has been removed

    // Only for a migratable export. The queue is closed and drained for those with a star.
    BLOCKDEV_IS_OWNER,      // returns 1 or 0
    BLOCKDEV_PREPARE_READS, // * in standby
    BLOCKDEV_SAVE_WRITER,   // `writer`, for the next worker
    BLOCKDEV_RIVAL_REFUSED, // `writer` has QEMU's lock through another device node
    // * 0: this node owns the disk. -ESTALE: `writer` is refused, which an `is_final` attempt makes
    // lasting if another node keeps the disk. Otherwise the owner has been asked for it.
    BLOCKDEV_TAKE_DISK,
    BLOCKDEV_OFFER_DISK,   // *
    BLOCKDEV_RELEASE_DISK, // * also ends a refusal
};

struct blockdev_report {
    enum blockdev_event event;
    int result;
    bool is_of_link; // the error concerns the link
    uint32_t number;
    uint64_t size_bytes;
    bool can_resize;
    struct blockdev_writer writer;
    bool is_final;
};

struct blockdev_host {
    // Returns when the metadata thread has handled the report: 0 or an error, unless noted above.
    int (*handle)(struct blockdev_host *host, const struct blockdev_report *report);
};

// SPDX-License-Identifier: Apache-2.0
// A request that has not been answered yet, as a front end describes it for the report of who waits
// for whom. Metadata thread only; the pointers are valid until that thread goes on.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct coroutine;
struct range_lock;

// Lives as long as the wait that it describes.
struct wait_mark {
    uint64_t since_ns; // boot clock
    bool is_logged;    // the reporter's
};

// What it waits for, unless its coroutine waits for a cluster lock.
enum request_cause {
    REQUEST_IN_OPERATION, // whatever an operation may wait for
    REQUEST_AT_GATE,      // the lease
    REQUEST_ON_LUN,       // a read or write of an I/O thread
    REQUEST_ON_DEVICE,    // the block device or foreign file behind an export
    REQUEST_FOR_SPACE,
    REQUEST_FOR_RANGE,        // the holders of `range`
    REQUEST_FOR_RANGE_MASTER, // an answer about `range` that does not depend on its holders
};

struct request_wait {
    const char *operation;
    enum request_cause cause;
    uint64_t inode;       // of the file, or of the directory with the name; 0: an exported device
    uint32_t pid;         // 0 for an export
    const char *exported; // the name of the exported file or device; NULL: a request of the mount
    const struct range_lock *range;
    const struct coroutine *coroutine; // NULL: the metadata thread is not working on it
    struct wait_mark *mark;
};

typedef void request_wait_visit(void *context, const struct request_wait *wait);

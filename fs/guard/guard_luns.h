// SPDX-License-Identifier: Apache-2.0
// The LUNs of a mounted volume behind its first one, as far as guard and helper have to know. The
// helper finds them for the worker: it may ask multipath devices how long an I/O can take.
//
//     worker ── id ─► helper ─ fork ─► looks at all devices ── path, stack ─► worker
//     worker ── what it has open, on the guard's page ─► guard: locks    helper: reservations
#pragma once

#include <limits.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/block/device_stack.h"
#include "fs/format/format.h"

struct mount_options;

struct guard_lun {
    uint64_t id;
    char path[PATH_MAX];       // "": it is indirect, and what stands on it stands on the others
    struct device_stack stack; // as it was when the LUN was opened
};

// The worker writes it, before it uses the LUN.
struct guard_luns {
    // The helper's: the longest I/O bound that any LUN has had, as a heartbeat publishes it; or 0.
    _Atomic uint32_t io_max_ms;
    _Atomic uint32_t count;
    struct guard_lun luns[FORMAT_FURTHER_LUNS_MAX + 1]; // one more while two change places
};

struct guard_lun_found {
    uint64_t id; // that was asked for
    int result;  // 0, -ERROR_LUN_MISSING
    struct device_stack stack;
    char path[PATH_MAX];
    char why[512]; // of an error
};

// In the worker, on any thread, one at a time: blocks until the helper has answered, for half a
// minute at most, as some device may not. 0 or what is in `found`; -ETIMEDOUT; -EPIPE when there is
// no helper any more.
int guard_lun_find(int socket, uint64_t lun_id, struct guard_lun_found *found);

// In the helper: the request that has come, 0 if there is none. False when the worker is gone.
bool guard_lun_hear(int socket, uint64_t *lun_id);
// In a child of the helper: devices that do not answer hold up that alone. `first` is the path of
// the volume's first LUN. 0 or -errno.
int guard_lun_answer(int socket, const char *first, const uint8_t format_id[16], uint64_t lun_id);
// In a child of the helper: opens LUN `number` behind the first, if it still is one of this volume.
// A descriptor; -EXDEV: it is indirect; -errno.
int guard_lun_open(const struct guard_luns *luns, uint32_t number, const uint8_t format_id[16]);

// In a child of the helper: raises luns->io_max_ms if paths or timeouts have changed (rule 77).
void guard_luns_measure(struct guard_luns *luns, dev_t first, const struct mount_options *options);

// In the guard, after the worker's end: 0 if its last I/O to all of these LUNs has ended; -errno.
int guard_luns_lock(const struct guard_luns *luns, uint32_t slot);

// SPDX-License-Identifier: Apache-2.0
// A lane for exported disks: a thread with an event loop and asynchronous I/O to the LUN. It knows
// neither guests nor files (fs/export/queue/export_queue.h does): it wakes when a guest kicks,
// gives each source of requests its turn, and completes transfers.
//
//   one turn:  sleep ─► kicks, posts, completions ─► settle: guests are told
//                       ─► each active source serves a few requests ─► one io_submit ─► again
//
// A source that has more to do than its turn allows comes again behind all the others, so that a
// greedy guest does not starve its neighbours.
#pragma once

#include <libaio.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

struct export_lane;
struct lun_map;
struct lun_meter;

enum export_turn {
    EXPORT_IDLE,  // nothing to do: a kick or export_lane_activate brings it back
    EXPORT_AGAIN, // there may be more: its next turn comes behind the others
};

// Embedded in a queue; zeroed before the first use, then the lane's but for the functions.
struct export_source {
    enum export_turn (*serve)(struct export_source *source);
    void (*settle)(struct export_source *source); // after a batch of completions
    TAILQ_ENTRY(export_source) turn, unsettled;
    LIST_ENTRY(export_source) resting;
    uint64_t rests_until_ns;
    bool is_active, is_unsettled, is_resting;
};

// A read or write of the LUN. Embedded in its owner, who fills the iocb and `complete`.
struct export_transfer {
    struct iocb iocb;
    // On the lane's thread: bytes or -errno.
    void (*complete)(struct export_transfer *transfer, long result);
};

// Work handed to the lane, as environment_post is to the core.
struct export_post {
    void (*function)(struct export_post *post); // on the lane's thread
    struct export_post *next;
};

// Takes the place of epoll_wait in a lane that also has other events (fs/export/ublk/ublk_ring.h).
struct export_waiter {
    // Waits for `epoll` or for its own events, which it handles after calling
    // export_lane_note_time. True if `epoll` is readable.
    bool (*wait)(struct export_waiter *waiter, int epoll, int timeout_ms);
    void (*free)(struct export_waiter *waiter); // after the thread has ended
    struct export_lane *lane;                   // set by export_lane_set_waiter
};

// Starts the thread: 0 or -errno.
int export_lane_new(unsigned number, struct export_lane **out);
// Nothing is watched or in flight any more.
void export_lane_free(struct export_lane *lane);

// Before the lane has a queue: it counts its transfers to `luns` (base/block/io_meter.h).
void export_lane_count(struct export_lane *lane, const struct lun_map *luns);
// The meter that the lane's thread writes. NULL: transfers to `luns` are not counted. Any thread.
struct lun_meter *export_lane_meter(const struct export_lane *lane, const struct lun_map *luns);

// --- any other thread --------------------------------------------------------------------------

void export_lane_post(struct export_lane *lane, struct export_post *post);
// Calls `step` on the lane's thread until it returns true, again after each turn; then returns. So
// a caller may wait until something is no longer in flight. Not from the core: it would wait for
// what waits for it.
void export_lane_call(struct export_lane *lane, bool (*step)(void *argument), void *argument);

// --- the lane's thread -------------------------------------------------------------------------

// A lane gets at most one. NULL until then.
void export_lane_set_waiter(struct export_lane *lane, struct export_waiter *waiter);
struct export_waiter *export_lane_waiter(const struct export_lane *lane);

// Whenever `eventfd` is written, `source` gets a turn. 0 or -errno.
int export_lane_watch(struct export_lane *lane, int eventfd, struct export_source *source);
void export_lane_unwatch(struct export_lane *lane, int eventfd);

void export_lane_activate(struct export_lane *lane, struct export_source *source);
// No turn before that moment of CLOCK_MONOTONIC.
void export_lane_rest(struct export_lane *lane, struct export_source *source, uint64_t until_ns);
// `source` is about to be gone.
void export_lane_forget(struct export_lane *lane, struct export_source *source);
// Calls the source's `settle` at the end of this batch, once.
void export_lane_unsettle(struct export_lane *lane, struct export_source *source);

// Whether `count` more transfers may be submitted.
bool export_lane_has_room(const struct export_lane *lane, unsigned count);
// Starts it at the end of this turn; `complete` comes later, never from inside this call.
void export_lane_submit(struct export_lane *lane, struct export_transfer *transfer);

// A request goes to the core, or has come back.
void export_lane_note_forwarded(struct export_lane *lane);
void export_lane_note_returned(struct export_lane *lane);
// Whether the core has as many of the lane's requests as it should hold.
bool export_lane_is_congested(const struct export_lane *lane);

// CLOCK_MONOTONIC at the beginning of this turn.
uint64_t export_lane_now_ns(const struct export_lane *lane);
// A turn begins.
void export_lane_note_time(struct export_lane *lane);

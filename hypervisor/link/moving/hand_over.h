// SPDX-License-Identifier: Apache-2.0
// A machine's disks go from one node to the next, and decide where it runs (rule 29). Its memory is
// on both, frozen. The source offers the claims, and of all who ask for that generation the file
// system gives each claim to one. Both ask for the first disk first, and who loses it for no other:
//
//   source        offers ─ "go" ─┬─ hears "runs": ends
//                                └─ hears nothing: takes ─► has them: goes on │ they are gone: ends
//   destination           └──────────────────────► takes ─► has them: runs    │ they are gone: ends
//
// No message has to arrive for that, and no time to pass. A saved machine's state is such a
// destination, at any later time.
//
// A VM with a standby makes no offer (rule 84). Its primary renews the ownership, and the standby
// asks to succeed to it; again the file system lets only one of them raise the generation.
#pragma once

#include "hypervisor/link/moving/hand_over_rule.h"
#include "hypervisor/vm/disk_exports.h"

// The generations of the disks, in their order. False with one sentence in `why`: not all are
// served, or one is foreign or waits for space.
bool hand_over_prepare(const struct disk_exports *exports, uint64_t *generations, struct text *why);

// All is looked up beforehand (`lunfs export resolve`), and a daemon is asked for all its disks at
// once: no frozen guest waits for a program.
struct hand_over {
    unsigned count;
    uint64_t quiet_until_ns; // a renewal or succession that stays open is logged now and then
    struct json_object *disks[MACHINE_DISKS_MAX]; // NULL: it was not found
};

// For an offer or a renewal, with `ticket` 0; or for one take or succession, with a number that
// nobody else has. It looks the files up, which can wait for a host that has died.
void hand_over_init(struct hand_over *hand_over, const struct disk_exports *exports,
                    const uint64_t *generations, uint64_t ticket);
void hand_over_deinit(struct hand_over *hand_over); // again, or of zeroes: nothing

// The machine is frozen. False with one sentence in `why`: some may be offered. Each disk that is
// served with its generation is offered, whatever becomes of the others.
bool hand_over_offer(struct hand_over *hand_over, struct text *why);
// Standard error says why it is open.
enum hand_over_outcome hand_over_take(struct hand_over *hand_over);

// Raises each disk's generation G to G + 1 unless it is above G already, so that a repeated or late
// call changes nothing. OURS: that is durable, with each write that completed before the first such
// call. LOST: a disk is not exported here any more, for good. `has_standby`: whether the exports
// offer their disks if they end by themselves. Takes at most 0.9 s for each request to a daemon.
enum hand_over_outcome hand_over_renew(struct hand_over *hand_over, bool has_standby);
// As hand_over_take, but the ownership of that generation need not be offered.
enum hand_over_outcome hand_over_succeed(struct hand_over *hand_over);
// Whether this host has all disks for both. False with one sentence in `why`. Takes no lock.
bool hand_over_can_succeed(const struct hand_over *hand_over, struct text *why);
// Whether the disks are on several volumes, of which a host can lose one alone.
bool hand_over_spans_volumes(const struct hand_over *hand_over);

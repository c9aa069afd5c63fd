// SPDX-License-Identifier: Apache-2.0
// The mover: the source's side of a move on any engine. It keeps the order of rule 29, and leaves
// the guest's memory and devices to the engine.
//
//   meet ─ manifest ─ put_model ─ put_guest ─ loaded or durable ─ offer ─ "go", or the file's name
//
// What returns false has put one sentence into the mover's `why`.
#pragma once

#include "base/text.h"
#include "hypervisor/link/moving/departure.h"
#include "hypervisor/link/moving/hand_over.h"

struct mover;

struct mover_work {
    // Adds to the manifest what only the engine knows.
    bool (*meet)(struct mover *mover);
    // The section "model". A destination has then agreed to take it.
    bool (*put_model)(struct mover *mover);
    // All that follows, with mover_leave_nvram and mover_await_nvram in their places. The guest is
    // frozen afterwards, and no request of it is under way.
    bool (*put_guest)(struct mover *mover);
    // Sets the departure's dirty_bytes_per_s.
    bool (*measure)(struct mover *mover);
    // In the place of put_guest, with mover_renew before the first checkpoint. Returns when the
    // standby is lost. NULL without ENGINE_FAULT_TOLERANCE.
    void (*replicate)(struct mover *mover);
};

struct mover {
    // Set by the engine:
    struct departure *departure;
    const struct disk_exports *exports;
    const struct mover_work *work;
    void *own;
    uint64_t frozen_ns;    // CLOCK_MONOTONIC, in put_guest
    uint64_t lost_standby; // in meet: standby_wire.h

    struct text why;
    struct section_stream machine, to; // to the life's process; to the destination or the file
    struct hand_over hand_over;
    uint64_t offered_ns;
    bool has_auditor; // the standby answers checksums
};

static inline bool mover_is_live(const struct mover *mover)
{
    return departure_is_live(mover->departure);
}

// As fork(2), for a child that ends with the caller.
pid_t mover_fork(void);
// Does what the departure wishes, and records the outcome there. Closes `machine`.
void mover_run(struct mover *mover, int machine);

// Before the guest can run elsewhere; best before it is frozen. Does nothing for a file.
bool mover_leave_nvram(struct mover *mover);
// When the guest is frozen. Does nothing for a migration.
bool mover_await_nvram(struct mover *mover);
// Gives the disks the generations that the standby was told, and makes all completed writes
// durable.
bool mover_renew(struct mover *mover);

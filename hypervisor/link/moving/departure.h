// SPDX-License-Identifier: Apache-2.0
// The source's side of a move, to another node or into a file (docs/internals/live-migration.md).
// It runs in a process of its own, the mover, which may be killed at any moment: what its keeper
// has to know then stands in memory that they share, before it is done.
#pragma once

#include <stdatomic.h>

#include "hypervisor/link/moving/convergence.h"
#include "hypervisor/link/moving/epoch_figures.h"
#include "hypervisor/link/moving/manifest.h"
#include "hypervisor/link/moving/streams.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/vm/disk_exports.h"

enum departure_kind {
    DEPARTURE_MIGRATES,
    DEPARTURE_SAVES,
    DEPARTURE_SNAPSHOTS,  // and stays
    DEPARTURE_MEASURES,   // how fast the guest writes to its memory, and stays
    DEPARTURE_REPLICATES, // to a standby, until that is lost
};

// With a guest that writes faster than its memory is copied, however it is throttled.
enum departure_busy { DEPARTURE_CANCEL, DEPARTURE_FORCE, DEPARTURE_THROUGH_LUN };
bool departure_parse_busy(const char *text, enum departure_busy *busy);

enum {
    DEPARTURE_TIMEOUT_MS = 1000,
    DEPARTURE_TIMEOUT_MS_MIN = 100,
    DEPARTURE_TIMEOUT_MS_MAX = 20000
};

struct departure_wish {
    enum departure_kind kind;
    char name[NODE_TEXT_BYTES]; // of the node, or of the snapshot
    uint64_t downtime_ms;       // for the last of the memory; 0: as convergence.h finds
    uint64_t timeout_ms;        // for a standby's answer
    uint64_t bytes_per_s;       // while the guest runs; 0: no limit
    unsigned stream_count;      // up to STREAMS_MAX; 0: one, or on the migration network:
    unsigned network_stream_count;
    uint64_t memory_bytes; // that the guest has now
    enum departure_busy if_busy;
    // For a standby: those of the disks now. The supervisor's renewal must exceed the very ones
    // that the standby is told, so they are read only once.
    uint64_t generations[MACHINE_DISKS_MAX];
    bool compresses;
    bool is_through_lun; // the memory, from the beginning
};

// The judge of its rounds.
struct convergence departure_judge(const struct departure_wish *wish);
// Adds why a guest that is stuck stays where it is.
void departure_fail_busy(const struct convergence *convergence, struct text *why);

// What the disks of a wish for a standby have after the first renewal.
void departure_renewed_generations(const struct departure_wish *wish,
                                   uint64_t generations[MACHINE_DISKS_MAX]);

enum { DEPARTURE_DETOUR_BYTES = 400 };

struct departure {
    struct departure_wish wish;
    pid_t process;            // the machine's
    struct manifest manifest; // the mover adds the generations, and how much memory is resident
    // For people.
    _Atomic uint64_t copied_bytes, left_bytes, bytes_per_s, dirty_bytes_per_s;
    _Atomic uint64_t round_count, further_streams, throttle_percent;
    _Atomic uint64_t downtime_us, hand_over_us; // until the other side has said that it runs
    struct epoch_figures epochs;
    atomic_bool has_detour; // the migration network could not be used, for this reason:
    char detour[DEPARTURE_DETOUR_BYTES];
    atomic_bool leaves_nvram; // the destination saves what the guest changes from now on
    // For when the mover has ended. With a standby, the first two say that the disks may be
    // renewed, and that the standby may have a checkpoint.
    atomic_bool may_be_offered, may_have_gone, is_done;
    atomic_bool has_lost_process; // ... and that the VM process has hung up without a word
    atomic_bool may_catch_up;     // ... and that only the link may have failed
    char why[PATH_MAX + 300];
    int code; // of `why`
};

static inline bool departure_is_live(const struct departure *departure)
{
    return departure->wish.kind == DEPARTURE_MIGRATES ||
           departure->wish.kind == DEPARTURE_REPLICATES;
}

// SPDX-License-Identifier: Apache-2.0
// What the machine's process does when it leaves or arrives. It talks with its mover in sections
// (hypervisor/link/section.h), on the socket that ORDER_MOVE has brought:
//
//   leaves    ◄─ "memory", a byte with the memfd, "model"    from then on writes are logged
//             "fits" of the destination ─► "fits"            cpu_msrs.h
//             "harvest" ─► "harvested"                       dirty_pages.h
//             "missed"                                       missed_pages.h
//             "throttle", percent of the time that the guest is kept from running
//             "freeze" ─► "frozen"                           nothing of it runs any more
//             "state" ─► its state, "end"
//   arrives   ◄─ "memory", a byte with the memfd, and the userfaultfd if it is lazy
//             "model" ─► "fits"
//             its state, "end" ─► "loaded"                   nothing of it runs yet
//
// For a standby, machine_epochs.h takes the place of "freeze".
//
// A frozen machine stays so whatever becomes of its mover, until ORDER_STAY: only its keeper finds
// out whether the disks are its own (rule 29).
//
// For the machine's own thread, without the lock of the devices.
#pragma once

#include "base/text.h"
#include "hypervisor/engine/native/machine/dirty_pages.h"
#include "hypervisor/engine/native/machine/missed_pages.h"
#include "hypervisor/link/section.h"

struct machine;

// The section "memory"; it does not leave the host.
struct machine_memory {
    uint64_t address; // in the machine's process
    uint64_t is_private;
    uint64_t video_address; // in the guest; 0: it has no frame buffer
    uint64_t lost_standby;  // whose missed pages are known; 0: none
    uint64_t is_kept;       // it is that of a lost standby (kept_memory.h)
};

struct machine_move {
    struct section_stream mover;
    struct text why;
    char why_bytes[300];
    struct dirty_pages dirty;
    struct missed_pages missed;
    bool is_leaving; // from ORDER_MOVE to ORDER_STAY
    unsigned throttle_percent;
    uint64_t runs_until_ns; // of CLOCK_MONOTONIC: then it is throttled again
    bool is_frozen;
    bool has_arrived; // and has not run here yet
    // After the loss of a standby or a take-over, until the disks' caches are drained. They may
    // wait for the fence of the other host, and a rest would stop the whole VM for so long.
    bool is_winding_down;
    bool is_postponed; // an ORDER_MOVE has come meanwhile, with these files
    int postponed_files[2];
};

// ORDER_MOVE, to a machine that runs; the files are ours.
void machine_move_begin(struct machine *machine, int socket, int dirty_pages);
// The mover's socket can be read.
void machine_move_hear(struct machine *machine);
// Keeps the guest from running for a moment if it is time. In how many ms it is next; -1: never.
int machine_move_throttle(struct machine *machine);
// ORDER_STAY: the move is over, and the machine goes on here. A lost standby may catch up for
// `catch_up_ms`; 0 changes nothing about that.
void machine_move_end(struct machine *machine, uint64_t catch_up_ms);
// Finishes that if it had to wait, and can now. In how many ms it is next; -1: only after news.
int machine_move_wind_down(struct machine *machine);
// Tells the mover `why`, if that has a sentence, and closes its socket.
void machine_move_hang_up(struct machine *machine);
// ORDER_COMPLETE.
void machine_move_complete(struct machine *machine);

// Before its processors start; `is_built`, or the machine's `why` says why not. True: it is frozen,
// as it was where it came from. Else `why` has a sentence, and the mover has been told.
bool machine_move_arrive(struct machine *machine, bool is_built);

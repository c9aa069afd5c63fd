// SPDX-License-Identifier: Apache-2.0
// What the VM process does while it has a standby (docs/internals/fault-tolerance.md). After the
// pre-copy of machine_move.h, with the same mover:
//
//   "cards" ─► "cards"                      the features of its NICs, which the standby checks
//   "hold", a byte with a memfd ─► "holds"  the output gate is closed
//   "begin" ─► "epoch"                      the memfd has a checkpoint (checkpoint.h)
//   "safe"  ─► "epoch" ...                  its output leaves; the next follows when it is due
//
// The gate stays closed whatever becomes of the mover, until ORDER_STAY: only the supervisor finds
// out whether the standby can still take over.
//
// For the machine's own thread, without the lock of the devices, unless it says otherwise.
#pragma once

#include "hypervisor/engine/native/devices/held_output.h"
#include "hypervisor/engine/native/machine/checkpoint.h"
#include "hypervisor/engine/native/machine/epoch_pace.h"

struct machine;

// The section "hold"; it does not leave the host.
struct epochs_hold {
    uint64_t standby; // the ID of its manifest
};

struct machine_epochs {
    struct output_gate gate;
    struct held_output console;
    struct checkpoint checkpoint;
    struct section_stream state;
    struct epoch_pace pace;
    struct epochs_hold hold;
    bool has_confirmed;         // the standby, any checkpoint
    uint64_t unconfirmed_count; // the copies of the one that is under way
    uint64_t counted_ns;        // when the epoch's dirty pages were counted last
    bool is_full;               // of them
    enum {
        EPOCHS_NONE,    // not yet, or no longer
        EPOCHS_READY,   // for the next checkpoint
        EPOCHS_SENDING, // the mover has the last one
        EPOCHS_STALLED, // ... and the guest waits for it
    } phase;
};

// A byte of the serial port. Any thread, under the lock of the devices.
void machine_epochs_print(struct machine *machine, uint8_t byte);

// The standby should soon know of what has just changed, although it is no output.
void machine_epochs_hurry(struct machine *machine);

// Whether the mover's last section is one of the above, and following it. False with a `why`.
bool machine_epochs_is_meant(const struct section_stream *mover);
bool machine_epochs_follow(struct machine *machine);
// Makes a checkpoint if one is due. In how many ms it is next; -1: only after news.
int machine_epochs_work(struct machine *machine);
// The mover is gone.
void machine_epochs_stop(struct machine *machine);
// Opens the gate. The devices stay in their slower mode until their caches are drained.
void machine_epochs_end(struct machine *machine);
void machine_epochs_deinit(struct machine_epochs *epochs);

// On the standby, before its state comes: "cards" ─► "fits". False with a `why`.
bool machine_epochs_check_cards(struct machine *machine);
// The same, behind its state: a byte with the memfd of the checkpoint, for the disks' caches.
bool machine_epochs_take_caches(struct machine *machine);

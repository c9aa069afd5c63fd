// SPDX-License-Identifier: Apache-2.0
// What a keeper knows of its machine: for keeper.c, and for keeper_commands.c, which does what
// others ask for.
#pragma once

#include <limits.h>
#include <sys/types.h>

#include "hypervisor/engine/engine.h"
#include "hypervisor/keeper/console_line.h"
#include "hypervisor/keeper/control_socket.h"
#include "hypervisor/keeper/keeper.h"
#include "hypervisor/keeper/keeper_deputy.h"
#include "hypervisor/keeper/keeper_description.h"
#include "hypervisor/keeper/keeper_freeze.h"
#include "hypervisor/keeper/keeper_hold.h"
#include "hypervisor/keeper/keeper_lock.h"
#include "hypervisor/keeper/keeper_pulse.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/limits/cpu_limit.h"

#include "hypervisor/keeper/keeper_cdrom.h"
#include "hypervisor/keeper/keeper_move.h"
#include "hypervisor/keeper/keeper_nvram.h"
#include "hypervisor/keeper/keeper_outcome.h"
#include "hypervisor/keeper/keeper_primary.h"
#include "hypervisor/keeper/keeper_standby.h"
#include "hypervisor/keeper/keeper_tpm.h"

enum keeper_state { KEEPER_STARTS, KEEPER_RUNS, KEEPER_PAUSED };

// A disk or card that is coming or going: one at a time.
struct keeper_change {
    unsigned slot;          // of the PCI bus; 0: there is none
    bool is_leaving;        // else it comes,
    bool is_new;            // and its file was made for it
    struct event *patience; // with the guest, which was asked to let go; NULL: it was not
};

// Pending changes that have been applied, until a guest has booted with them.
struct keeper_trial {
    struct json_object *undo;  // the changes that lead back; NULL: there is no trial
    struct json_object *tried; // what was pending, but for the actions
    uint64_t added_bytes;      // of the former description, as the next
    struct cpu_features cpu_features;
    bool was_pending; // anything; otherwise only memory was added
    bool has_failed;  // its life has ended before the guest ran
};

struct keeper {
    struct vm *vm;
    const struct keeper_upcalls *upcalls;
    struct vm_runner runner; // us
    struct event_base *base;
    struct console_line line;
    struct control_socket *control;
    struct far_lines *far;        // for other nodes; NULL: there are none
    struct keeper_screen *screen; // NULL: the VM has none
    struct disk_exports exports;
    struct keeper_cdrom cdrom;
    int started; // whom to tell that the first life has begun; -1: done
    enum keeper_state state;
    struct life life;
    struct event *reports; // its channel
    int waited, status;    // of the last one: what waitpid has said, and what that means
    uint64_t memory[VIRTIO_MEM_KINDS];     // what the guest has told of it
    uint8_t card_slots[MACHINE_CARDS_MAX]; // of the PCI bus, for each of vm->machine.cards
    unsigned last_card;                    // of these slots, the one that was taken last
    uint32_t unwanted;                     // slots whose device was to go, a bit each
    uint32_t pulled;                       // ... without the guest, which may not have noticed yet
    uint32_t ejecting; // ... and whose guest is asked until it lets go (engine.h: ejects_for_good)
    uint32_t released; // ... and has gone, at a moment when the description could not change
    unsigned ejecting_s; // since the last request of a command
    struct keeper_change change;
    unsigned vcpus_before;     // while more are being added; else 0
    struct event *clock_pause; // between two writes of the RTC's offset; NULL: none is kept
    struct keeper_deputy deputy;
    struct keeper_lock lock;
    struct keeper_pulse pulse;
    struct keeper_description description;
    struct keeper_freeze freeze;
    struct keeper_hold hold;
    struct keeper_move move;
    struct keeper_primary primary;
    struct keeper_standby standby;
    struct keeper_nvram nvram[NVRAM_KINDS];
    struct keeper_tpm tpm;
    struct keeper_outcome outcome;
    struct cpu_limit cpu_limit;
    struct keeper_trial trial;
    bool is_slot_full[MACHINE_SLOTS_END]; // REPORT_FULL
    struct event *exit_limit;             // of a process that is killed; NULL: there is no life
    int guest_patience_s;
    char why[PATH_MAX + 300]; // the answer to the last wish for a device
    bool has_generation;      // the VM generation ID has been checked or renewed
    bool has_stale_settings;  // see keeper_settings_catch_up
    bool lacks_limit;         // this host could not apply one
    bool is_stopped;          // somebody has asked for a pause; `state` follows a moment later
    bool is_held;             // paused by us, until its disks are back
    bool awaits_export;       // between two lives, and for longer than usual
    bool is_cut;              // its end is our doing,
    bool begins;              // and another one follows
    bool is_quiet;            // the last turn was only a tick, which has changed nothing
    bool is_over;             // the last life has ended
};

// The handler of control_socket_config, on the main thread.
int keeper_command(struct keeper *keeper, const struct qmp_request *request,
                   struct json_object **result, const char **why);
// The answers that the deputy can give in its place, by the name of the query; the caller's.
struct json_object *keeper_describe_queries(struct keeper *keeper);
// For any thread. The second adds what the VM process uses: 0, or what a command answers.
int keeper_query_commands(struct keeper *keeper, struct json_object **result, const char **why);
int keeper_add_usage(pid_t process, struct json_object *result, const char **why);
// Waits for events, and handles them.
void keeper_take_turn(struct keeper *keeper);
// Whether a command may pause, resume or reset the guest now.
bool keeper_takes_orders(const struct keeper *keeper);
// A command has ordered a pause, or its end.
void keeper_note_pause(struct keeper *keeper, bool is_paused);
// What `system_reset` does. False: the VM is being powered off, and stays so.
bool keeper_reset(struct keeper *keeper);
// What `quit` does.
void keeper_power_off(struct keeper *keeper);
// False: the machine's process does not listen.
bool keeper_order(const struct keeper *keeper, enum order order, uint64_t number);
// After ORDER_EXPECT_LOSS: waits until no request is on the direct path, where it would fail with
// its export. False with a sentence in `why`.
bool keeper_leave_direct_path(const struct keeper *keeper, struct text *why);
// Ends the machine's process, as if its power failed.
void keeper_cut(struct keeper *keeper);
// False if it has ended, also before SIGCHLD has said so.
bool keeper_life_is_alive(const struct keeper *keeper);
// After a life: whether the VM boots again.
bool keeper_has_next_life(const struct keeper *keeper);
// Until its guest runs.
bool keeper_is_standby(const struct keeper *keeper);
// When keeper_move_is_receiving has become false: takes up what had to wait.
void keeper_hear_received(struct keeper *keeper);
// Answers whoever has started the supervisor, once.
void keeper_tell_started(struct keeper *keeper);

// SPDX-License-Identifier: Apache-2.0
// What a keeper knows of its machine: for keeper.c, and for keeper_commands.c, which does what
// others ask for.
#pragma once

#include <limits.h>
#include <sys/types.h>

#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/keeper/console_line.h"
#include "hypervisor/keeper/control_socket.h"
#include "hypervisor/keeper/keeper.h"
#include "hypervisor/keeper/keeper_description.h"
#include "hypervisor/keeper/keeper_freeze.h"
#include "hypervisor/keeper/keeper_hold.h"
#include "hypervisor/keeper/keeper_lock.h"
#include "hypervisor/keeper/keeper_pulse.h"
#include "hypervisor/keeper/keeper_shell.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/limits/cpu_limit.h"

#include "hypervisor/keeper/keeper_cdrom.h"
#include "hypervisor/keeper/keeper_move.h"
#include "hypervisor/keeper/keeper_nvram.h"
#include "hypervisor/keeper/keeper_primary.h"
#include "hypervisor/keeper/keeper_standby.h"
#include "hypervisor/keeper/keeper_tpm.h"

enum { KEEPER_LATE_MS = 200 }; // after which a query no longer waits for the main thread

// A disk or card that is coming or going: one at a time.
struct keeper_change {
    unsigned slot;          // of the PCI bus; 0: there is none
    bool is_leaving;        // else it comes,
    bool is_new;            // and its file was made for it
    bool was_unowned;       // or else no VM has had it
    struct event *patience; // with the guest, which was asked to let go; NULL: it was not
};

// Pending changes that have been applied, until a guest has booted with them.
struct keeper_trial {
    struct json_object *undo;  // the changes that lead back; NULL: there is no trial
    struct json_object *tried; // what was pending, but for the actions
    uint64_t added_bytes;      // of the former description, as the next
    struct cpu_features cpu_features;
    bool was_pending; // anything; otherwise only memory was added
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
    struct life life;
    int waited;                            // what waitpid has said of the last one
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
    struct event *clock_pause; // between two writes of the RTC's offset; else NULL
    struct keeper_shell shell;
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
    struct cpu_limit cpu_limit;
    struct keeper_trial trial;
    bool is_slot_full[MACHINE_SLOTS_END]; // REPORT_FULL
    unsigned exit_s;                      // for which a process that is killed has not exited
    int guest_patience_s;
    char why[PATH_MAX + 300]; // the answer to the last wish for a device
    bool has_generation;      // the VM generation ID has been checked or renewed
    bool has_stale_settings;  // see keeper_settings_catch_up
    bool lacks_limit;         // this host could not apply one
    bool awaits_export;       // between two lives, and for longer than usual
    bool is_quiet;            // the last turn was only a tick, which has changed nothing
    bool is_recorded;         // that this supervisor runs the VM
};

// Handlers of control_socket_config, inside the control thread's loop. The first is for the main
// thread, and leaves the loop for a command that may wait. The second never waits, and answers
// CONTROL_SOCKET_QUEUED if the command is left to the first.
int keeper_command(struct keeper *keeper, const struct qmp_request *request,
                   struct json_object **result, const char **why);
int keeper_command_at_once(struct keeper *keeper, const struct qmp_request *request,
                           uint64_t waited_ms, struct json_object **result, const char **why);
// For the main thread, after a change and before it waits: renews what queries are answered from.
void keeper_publish(struct keeper *keeper);
// Waits for events, and handles them.
void keeper_take_turn(struct keeper *keeper);
// Calls `call` with the supervisor whenever `file` is readable.
struct event *keeper_watch(struct keeper *keeper, struct event_base *base, int file,
                           void (*call)(int, short, void *));
// Calls `call` with the supervisor on the main thread, at each interval until the timer is stopped.
// `*timer` is NULL while it is, and is replaced otherwise.
void keeper_start_timer(struct keeper *keeper, struct event **timer, long interval_ms,
                        void (*call)(int, short, void *));
void keeper_stop_timer(struct event **timer);
// False: the machine's process does not listen.
bool keeper_order(const struct keeper *keeper, enum order order, uint64_t number);
// After ORDER_EXPECT_LOSS: waits until no request is on the direct path, where it would fail with
// its export. False with a sentence in `why`.
bool keeper_leave_direct_path(const struct keeper *keeper, struct text *why);
// False if it has ended, also before SIGCHLD has said so.
bool keeper_life_is_alive(const struct keeper *keeper);
// Until its guest runs.
bool keeper_is_standby(const struct keeper *keeper);
// When keeper_move_is_receiving has become false: takes up what had to wait.
void keeper_hear_received(struct keeper *keeper);
// Answers whoever has started the supervisor, once.
void keeper_tell_started(struct keeper *keeper);

static inline struct keeper_effects keeper_tell(struct keeper *keeper, enum keeper_event_kind kind,
                                                uint64_t number)
{
    return keeper_step(keeper, (struct keeper_event){.kind = kind, .number = number});
}

// The same for a command, whose answer it returns.
static inline int keeper_ask(struct keeper *keeper, enum keeper_event_kind kind, uint64_t number,
                             const char **why)
{
    const struct keeper_effects effects = keeper_tell(keeper, kind, number);
    *why = effects.why;
    return effects.answer;
}

// The text in which a command says why it has failed. `*why` becomes its sentence.
static inline struct text keeper_answer(struct keeper *keeper, const char **why)
{
    struct text text;
    text_init(&text, keeper->why, sizeof(keeper->why));
    *why = keeper->why;
    return text;
}

// Powers the VM off for good.
static inline void keeper_cut(struct keeper *keeper, enum keeper_end end)
{
    keeper_tell(keeper, ON_END, end);
}

static inline bool keeper_is_ending(const struct keeper *keeper)
{
    return keeper_get_core(keeper).end != END_NONE;
}

static inline bool keeper_has_left(const struct keeper *keeper)
{
    return keeper_get_core(keeper).end == END_LEFT;
}

// While no VM process runs.
static inline bool keeper_has_next_life(const struct keeper *keeper)
{
    return !keeper_end_is_final(keeper_get_core(keeper).end);
}

// SPDX-License-Identifier: Apache-2.0
// The shell around the supervisor's state machine (hypervisor/keeper/core/keeper_core.h), and its
// control thread, which never touches a volume (rule 117). That thread has the control socket, the
// console, the lines of other nodes, the guest's freeze, SIGTERM and the VM process's reports.
//
//   client ─────► control thread ─► core ─► orders, SIGKILL, events and answers
//   VM process ─►       │            ▲
//                       └─ queues ─► main thread, which may wait for a volume anywhere
//
// The core steps only inside the control thread's loop (hypervisor/link/side_loop.h), so effects
// are carried out in the order of their events, whichever thread has caused them.
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "hypervisor/engine/engine.h"
#include "hypervisor/keeper/core/keeper_core.h"

struct keeper;
struct side_loop;

// Reports for the main thread. REPORT_RUNS and REPORT_PAUSED have `index` 1 if they are the first
// of their boot, and REPORT_PANICKED and REPORT_WATCHDOG if they have powered the VM off.
struct keeper_reports {
    unsigned count;
    struct message each[256];
};

struct keeper_shell {
    struct side_loop *loop;
    int bell;     // an eventfd, which wakes the main thread
    int watchdog; // a timerfd, which each tick of the main thread postpones
    // These belong to the loop.
    struct event *again, *rejoin;
    pthread_t joiner; // waits for corosync while `is_joining`
    bool is_joining;
    bool is_taking;              // the main thread is free for a command
    struct event *channel;       // of the VM process; NULL: it is not listened to
    struct keeper_reports heard; // the channel is not read while this is full
    atomic_bool has_hung_up;     // the VM process has, and all of its reports are heard
    _Atomic uint64_t awake_ms;   // of the main thread, by CLOCK_MONOTONIC
    _Atomic pid_t process;       // as the main thread has published it
    pthread_mutex_t lock;        // of what follows
    struct keeper_core core;
    // What the main thread has published.
    struct json_object *answers; // by the name of the query
    char folder[VM_RUN_PATH_BYTES];
    struct json_object *written; // to the status file
};

// Opens the control socket and the console; false after logging the reason. The end is due in
// either case; after it the caller has the loop's sockets to itself. SIGTERM must be blocked.
bool keeper_shell_begin(struct keeper *keeper, const char *control, const char *console);
void keeper_shell_end(struct keeper *keeper);
// Other nodes reach the supervisor in the group of `keeper->runner` from now on.
void keeper_shell_meet_nodes(struct keeper *keeper);

// For either thread. The step has carried out the effects that it returns, but for the answer.
struct keeper_effects keeper_step(struct keeper *keeper, struct keeper_event event);
struct keeper_core keeper_get_core(const struct keeper *keeper);
void keeper_get_folder(struct keeper *keeper, char folder[VM_RUN_PATH_BYTES]); // in /run/lunvm
// For how long the main thread has been waiting; 0 while it keeps its ticks.
uint64_t keeper_shell_count_overdue_s(const struct keeper *keeper);

// For the main thread.
void keeper_shell_tick(struct keeper *keeper);   // once a second
void keeper_shell_listen(struct keeper *keeper); // to the VM process, if there is one
// The VM process is about to be reaped, or is given up. Ends the main thread's turn.
void keeper_shell_forget_process(struct keeper *keeper);
// Takes the reports that were heard, and after the above the next one that is left.
void keeper_shell_take_reports(struct keeper *keeper, struct keeper_reports *reports);
// Carries out the queued commands, unless a report has to be taken first.
void keeper_shell_take_commands(struct keeper *keeper);

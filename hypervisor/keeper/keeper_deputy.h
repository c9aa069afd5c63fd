// SPDX-License-Identifier: Apache-2.0
// The supervisor's second thread, which never touches a volume (rule 117). It has the control
// socket, the console, the lines of other nodes and the guest's freeze. The main thread carries out
// the commands, and may wait for a volume anywhere.
//
//   client ─► deputy ─► queue ─► main thread ─► answer
//                         └─ not taken in time: the deputy answers a query from what the main
//                            thread has last published, thaws the guest, or gives the VM process
//                            an order; anything else stays in the queue
//
// It also keeps the status in the run folder current while the main thread misses its ticks.
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "hypervisor/engine/engine.h"
#include "hypervisor/vm/vm.h"

struct keeper;
struct side_loop;

// What the main thread has published.
struct keeper_view {
    struct json_object *answers; // by the name of the query
    char folder[VM_RUN_PATH_BYTES];
    pid_t process;              // of the life; 0: there is none
    int process_file;           // its pidfd
    struct life life;           // valid while there is a process
    bool takes_orders;          // keeper_takes_orders
    bool is_held;               // paused for a hold or a lost disk
    bool has_guest;             // that is this host's to run
    bool is_running, is_paused; // that guest; neither while it starts or ends
    bool is_over;               // no life follows
    bool is_cut, begins;        // as in struct keeper
    uint64_t reboots_until_ms;  // as in struct keeper_outcome
    uint64_t tick_ms;           // CLOCK_MONOTONIC
};

struct keeper_deputy {
    struct side_loop *loop;
    int bell;     // an eventfd: the main thread has commands to take
    int watchdog; // a timerfd, which each tick of the main thread postpones
    struct event *again, *rejoin;
    pthread_t joiner; // waits for corosync while `is_joining`
    bool is_joining;
    atomic_bool has_quit; // the deputy has answered `quit`
    pthread_mutex_t lock; // of what follows
    struct keeper_view view;
    // What it has done, until the main thread catches up:
    struct json_object *stop_cause; // the arguments of a set-stop-cause
    bool has_reset, has_pressed_button;
    uint8_t last_order; // ORDER_PAUSE, ORDER_RESUME or 0
};

// Opens the control socket at `path`: 0 or -errno. The end is due in either case; after it the
// caller has the deputy's sockets to itself.
int keeper_deputy_begin(struct keeper *keeper, const char *path);
void keeper_deputy_end(struct keeper *keeper);
// Other nodes reach the supervisor in the group of `keeper->runner` from now on.
void keeper_deputy_meet_nodes(struct keeper *keeper);

// For the main thread:
void keeper_deputy_publish(struct keeper *keeper); // after a change, and before it waits
void keeper_deputy_tick(struct keeper *keeper);    // once a second
// Before each command and report, and before the end of a VM process is judged: takes over what the
// deputy has done.
void keeper_deputy_catch_up(struct keeper *keeper);

// For the deputy: a copy without `answers`. It includes a pause or resume that the VM process has
// reported since.
struct keeper_view keeper_deputy_get_view(struct keeper *keeper);

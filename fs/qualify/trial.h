// SPDX-License-Identifier: Apache-2.0
// One host's part in a run of lunfs qualify: its state, its findings and its I/O. The state lies in
// memory that the command shares with its worker, so that either can finish without the other.
//
// All hosts take the same steps (board.h). After trial_abort every step returns at once, no test
// data is written and no finding is recorded, so a check needs no error paths of its own.
#pragma once

#include <stdatomic.h>

#include "fs/qualify/seat.h"
#include "fs/qualify/subject.h"

struct trial_options {
    const char *device;
    unsigned host_count;
    uint64_t duration_ms, watch_ms, timeout_ms;
    bool only_cleans;
};

struct trial_host {
    unsigned place;        // on the board
    struct seat_disk seat; // as last read intact
    bool is_gone;          // its seat has been erased
    bool is_silent;        // it has let a step time out
};

struct trial {
    struct trial_options options;
    struct subject lun;
    uint8_t *buffer; // BULK_BYTES, for the worker's main thread

    pid_t command;              // the worker's parent
    atomic_bool is_interrupted; // set by the command; from the watch on it only ends that
    atomic_bool is_aborted;
    atomic_bool is_watching;       // failures of paths are expected
    _Atomic uint64_t progress_ms;  // when the worker's main thread was last seen to run
    _Atomic uint64_t confirmed_ms; // when the LUN was last seen to be ours
    _Atomic uint64_t asked_ms;     // when a thread last began to renew that
    char why[512];                 // it was aborted

    struct seat_disk seat;
    unsigned place, rank;
    bool is_seated, has_met;
    struct trial_host hosts[QUALIFY_HOSTS_MAX]; // by rank, with this one

    enum qualify_check check; // that runs; QUALIFY_CHECK_COUNT after the last
    uint64_t check_end_ms;
    bool has_reservations, has_lost_keys, shares_kernel, is_clean;
    bool rejects_fencing;     // the LUN lists keys, but lacks REGISTER or PREEMPT
    const char *fence_method; // NULL: none was tried
    uint64_t scanned_bytes, heartbeat_us_max, stall_ms_max, settle_ms;
};

uint64_t trial_now_ms(void);
// How long another host, or the LUN, may be silent.
uint64_t trial_patience_ms(const struct trial *trial);
// Whether the test continues. Notices an interruption, and shows the command that the worker runs.
bool trial_continues(struct trial *trial);
// The same after a pause.
bool trial_pause(struct trial *trial, uint64_t ms);
// The first reason stays. Returns false.
bool trial_abort(struct trial *trial, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

// Records a finding of the running check, unless this host has one that is as grave. The text goes
// into the report, so it names no host, device or address.
void trial_find(struct trial *trial, enum outcome outcome, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
// The gravest finding of any host as of the last step. `rank`, which may be NULL, gets that host.
const struct finding_disk *trial_finding(const struct trial *trial, enum qualify_check check,
                                         unsigned *rank);

// 0 if this host still has its seat, and the start of the LUN is still blank; -ESTALE if not. So a
// host that was paused does not write to a LUN that has been put to use since. From any thread.
int trial_confirm(struct trial *trial);
// subject_transfer, after trial_confirm unless it is a read.
int trial_try(struct trial *trial, const struct subject_path *path, enum transfer kind,
              void *buffer, size_t length, uint64_t offset);

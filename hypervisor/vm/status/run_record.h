// SPDX-License-Identifier: Apache-2.0
// What the cluster remembers of a VM between its runs: how the last one ended, and whether it is
// protected. These are extended attributes of its file `running`, so no snapshot, clone or backup
// has them. A run that never recorded its end has crashed, because its supervisor or its host died.
//
// Writing is best effort: a VM also starts and stops on a full volume. All calls may wait for the
// volume.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/vm/vm.h"

enum run_end {
    RUN_STOPPED, // on purpose, or it has never run
    RUN_OPEN,    // it runs, or has died together with its supervisor
    RUN_CRASHED,
    RUN_PANICKED,
    RUN_WATCHDOG,
};

// Who has asked for the end of a run that was stopped or saved.
enum run_actor {
    RUN_BY_UNKNOWN, // also in a record that release 0.2.0 has stored
    RUN_BY_GUEST,
    RUN_BY_USER,
    RUN_BY_HA,
    RUN_BY_HOST, // its shutdown
    RUN_ACTORS
};
// "" for the first.
extern const char *const run_actor_names[RUN_ACTORS];
enum run_actor run_actor_parse(const char *name);

enum { RUN_REASON_BYTES = 160, RUN_CRASHES_MAX = 32 };

struct run_record {
    enum run_end end;
    enum run_actor by;
    int64_t since_s; // Unix time at which it came to that host, or ended; 0: unknown
    char node[HOST_NAME_MAX + 1];
    char group[VM_GROUP_BYTES];
    char reason[RUN_REASON_BYTES]; // of the end, for people
};

// False if it cannot be read or parsed; `record` is then that of a VM that has never run.
bool run_record_read(const struct vm *vm, struct run_record *record);
// The supervisor, which holds the lock, runs the guest from now on.
void run_record_begin(const struct vm *vm, const struct vm_runner *runner);
// The same after it has lost the lock for a while. A record that is right stays as it is.
void run_record_reopen(const struct vm *vm, const struct vm_runner *runner);
// Does nothing if another run has begun meanwhile, as after a fence.
void run_record_end(const struct vm *vm, const struct vm_runner *runner, enum run_end end,
                    enum run_actor by, const char *reason);
// For a VM that does not run: its crash has been dealt with.
void run_record_acknowledge(const struct vm *vm);

// Records a crash now, and returns how many there were in the period, this one included.
unsigned run_record_count_crash(const struct vm *vm, int64_t period_s);
void run_record_forget_crashes(const struct vm *vm);

// Pacemaker knows which VMs are protected. This mark lets a host without Pacemaker know that it
// cannot ask.
bool run_record_is_protected(const struct vm *vm);
void run_record_set_protected(const struct vm *vm, bool is_protected);

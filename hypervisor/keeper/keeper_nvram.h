// SPDX-License-Identifier: Apache-2.0
// The supervisor's part in the UEFI variables and the TPM's state: it loads each file into an NVRAM
// (hypervisor/vm/hardware/nvram.h), and saves that whenever the guest has changed
// it.
//
//   REPORT_NVRAM ─ 20 ms, for the rest of the change ─► a child writes the file ─┬─► saved
//                                                             ▲─── 1 s ◄─ failed ┘
//
// A child does the writing, so that a stalled volume does not stop the supervisor. Nothing is
// written before the guest runs on this host, or once a migration is about to freeze it.
#pragma once

#include <sys/types.h>

#include "hypervisor/vm/hardware/nvram.h"

struct event;
struct json_object;
struct keeper;
struct text;

enum { KEEPER_NVRAM_ANSWER = 600 }; // what `nvram-flush` waits for (control_socket_config)

struct keeper_nvram {
    struct keeper *keeper;
    enum nvram_kind kind;
    struct nvram *memory; // NULL: the VM has none of this kind
    struct event *timer;
    pid_t writer;             // 0: none
    uint64_t written_version; // that the writer saves at least
    uint64_t flushed_version; // that the last nvram-flush waits for
    int error;                // errno of the last attempt, or 0
};

// Before the first VM process. False with one sentence in `why`.
bool keeper_nvram_open(struct keeper *keeper, struct text *why);
// After the last one, while the VM is still locked: saves what is left.
void keeper_nvram_close(struct keeper *keeper);
// After that, for a VM that boots with another description: keeper_nvram_open may follow.
void keeper_nvram_release(struct keeper *keeper);

// Begins to save what is unsaved: at REPORT_NVRAM, and when a VM process begins.
void keeper_nvram_hear_change(struct keeper *keeper);
// The files may differ from the memory, although that has not changed. The guest is frozen.
void keeper_nvram_save_again(struct keeper *keeper);
void keeper_nvram_hear_child(struct keeper *keeper); // SIGCHLD
// Before a standby may run: a write that is under way could replace a later one of its own.
void keeper_nvram_await_writers(struct keeper *keeper);

// NULL, or why a migration, save or snapshot would only freeze the guest in vain.
const char *keeper_nvram_find_hindrance(struct keeper *keeper);

// The command nvram-flush.
int keeper_nvram_flush(struct keeper *keeper, struct json_object **result, const char **why);

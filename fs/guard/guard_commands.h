// SPDX-License-Identifier: Apache-2.0
// What a guard's helper runs for the worker in processes of their own: fence commands, and what is
// asked of the LUN's reservations, which may wait for the LUN. Each has a time limit; one that
// outstays it is killed and counts as failed.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/cluster/fencing/fence.h"

struct log;

enum { GUARD_COMMANDS_MAX = 64, GUARD_FENCE_TIMEOUT_MS = 60000 };

struct guard_command {
    pid_t pid;   // 0: entry unused
    uint32_t id; // the worker's name for the run
    enum guard_message_type answer;
    uint64_t deadline_ms;
    char name[64]; // of the node
};

struct guard_commands {
    struct guard_command running[GUARD_COMMANDS_MAX];
    struct log *log;
};

void guard_commands_init(struct guard_commands *commands, struct log *log);

// Runs `command` against the node that the request names, unless that would look like an option or
// has control characters in it. The answer goes to `socket`, at once if
// it could not be started.
void guard_commands_fence(struct guard_commands *commands, const char *command,
                          const struct guard_message *request, uint64_t now_ms, int socket);

// For `lunfs fence test`: runs the fence command as the helper would, and waits for it. 0 if it
// reports that the node is off, 1 if it fails or exceeds the time limit, or a negative errno.
int guard_commands_try(const char *command, const char *node_name, uint32_t node_id);

// A child of the helper's does what `request` asks of the LUN: its exit status will be the answer,
// an errno. `pid` negative: there is none, for that -errno.
void guard_commands_reservation(struct guard_commands *commands,
                                const struct guard_message *request, pid_t pid, uint64_t now_ms,
                                int socket);

// A child ended: if it was one of these, its result goes to `socket`. False if it was none.
bool guard_commands_reaped(struct guard_commands *commands, pid_t pid, int wait_status, int socket);

// Kills what has run for too long; how long until the next deadline, at most `wait_ms`.
uint32_t guard_commands_expire(struct guard_commands *commands, uint64_t now_ms, uint32_t wait_ms);

// The helper ends: kills what still runs, for nobody would.
void guard_commands_end(struct guard_commands *commands);

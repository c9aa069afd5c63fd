// SPDX-License-Identifier: Apache-2.0
// The tasks of this node. Each has a runner, a process that is independent of the request and of
// the service, and files in STATE_TASKS:
//
//   ID          the task as the API shows it; only its runner writes it
//   ID.lock     locked by the runner; a task that is "running" without it was interrupted
//   ID.cancel   asks the runner to interrupt the command
//   ID.input    a FIELD_CONTENT for the command
//   ID.warnings what the command has warned of (fs/protocol/command_warning.h)
#pragma once

#include <stdbool.h>

#include "hypervisor/web/broker/request.h"
#include "hypervisor/web/broker/state.h"

struct cli_request;
struct json_object;

enum { TASK_PATH_BYTES = 64 };

// IDs sort by time.
void task_make_id(char id[ID_LENGTH + 1]);
void task_path(const char *id, const char *suffix, char path[TASK_PATH_BYTES]);

// Forgets the oldest ended tasks, and returns the descriptor of the new task's lock. -1 with errno;
// EAGAIN if too many are running.
int task_admit(const char *id, struct json_object *task);
bool task_store(const char *id, struct json_object *task);
// The caller's; NULL if there is none.
struct json_object *task_read(const char *id);
// NULL also if the caller may not see it.
struct json_object *task_read_for(const struct caller *caller, const char *id);
bool task_is_running(struct json_object *task);
// Returns when it has ended, or after `seconds`.
void task_wait(const char *id, unsigned seconds);

// Runs the command of an admitted task in a new process, and closes `lock`. False with errno.
bool task_launch(const struct request *request, const char *id, struct json_object *task,
                 const struct cli_request *call, int lock);

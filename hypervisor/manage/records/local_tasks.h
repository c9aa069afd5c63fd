// SPDX-License-Identifier: Apache-2.0
// The tasks of this host's lunvm-web, which hypervisor/web/broker/tasks.h describes, and their
// archive in the store: a record {"tasks": [...]} with the host's name, newest first.
#pragma once

#include <stdbool.h>

struct json_object;

#define LOCAL_TASKS_FOLDER "/run/lunvm-web/tasks"

enum { TASK_ARCHIVE_TASKS_MAX = 300 };

bool local_task_has_runner(const char *id);
// The caller's; NULL if there is none.
struct json_object *local_task_read(const char *id);
// Asks its runner to interrupt the command. False with errno.
bool local_task_cancel(const char *id);
// All of them, newest first, without their results; the caller's.
struct json_object *local_tasks_list(void);

// Returns a new array with the tasks of `stored` and of `present`, which is a host's
// local_tasks_list and prevails. A running task that the host no longer has is interrupted.
struct json_object *tasks_merge(struct json_object *stored, struct json_object *present);
// Does nothing unless the task is running.
void task_interrupt(struct json_object *task, const char *reason);
int tasks_compare(const void *one, const void *other); // for json_object_array_sort

// After a task has begun or ended: has a detached process bring the archive up to date, so that the
// caller never waits for a volume.
void task_archive_renew(void);
// The same, if the last attempt has failed.
void task_archive_retry(void);

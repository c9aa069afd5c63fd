// SPDX-License-Identifier: Apache-2.0
// A schedule, a job or a destination of alerts is a promise of later work, which only a host with
// the ability (abilities.h) keeps (rule 106). Nothing here touches a volume.
#pragma once

#include <stdbool.h>

struct due_jobs;
struct text;

// Whether a host has the ability and the volume of `path`, or with NULL any volume of this host.
// Otherwise `warning` gets a sentence with the remedy.
bool promise_is_kept(const char *ability, const char *path, struct text *warning);

// Set for a run-due that is a child of lunvm's service, and so is no sign of a timer.
#define PROMISE_NO_TIMER_VARIABLE "LUNFS_NO_TIMER"

// due_jobs_run for a subcommand run-due. This host has the ability meanwhile and, without that
// variable, until its timer is overdue.
bool promise_run_due(const struct due_jobs *jobs, const char *ability, struct text *why);

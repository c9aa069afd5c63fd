// SPDX-License-Identifier: Apache-2.0
// Fills the struct job_figures of a job's state, in memory. A figure that cannot be read stays.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct backup_job;
struct repository;
struct vm_backup;

// After a success.
void job_figures_measure(const struct vm_backup *backup, uint64_t duration_ms);
// Counts the backups of all its VMs. One that depends on a damaged one is damaged.
void job_figures_count(const struct backup_job *job, struct repository *repository);
// The same for each job of the place, whose states it saves.
void job_figures_renew(struct repository *repository);

// Between runs, a neighbour or the storage can lose backups too. So the timer counts them hourly.
bool job_figures_are_old(const struct backup_job *job);
// Of a job that has been loaded. A place that is away is tried again after the same time.
void job_figures_recount(struct backup_job *job);

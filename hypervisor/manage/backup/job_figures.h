// SPDX-License-Identifier: Apache-2.0
// Fills the struct job_figures of a job's state, in memory. A figure that cannot be read stays.
#pragma once

#include <stdint.h>

struct backup_job;
struct repository;
struct vm_backup;

// After a success.
void job_figures_measure(const struct vm_backup *backup, uint64_t duration_ms);
// Counts the backups of all its VMs. One that depends on a damaged one is damaged.
void job_figures_count(const struct backup_job *job, struct repository *repository);

// SPDX-License-Identifier: Apache-2.0
// Stops or restores all exports of a mount, many at a time. Guests wait meanwhile, and each export
// needs lock messages, reads and flushes, which concurrent ones overlap or share (rule 72).
#pragma once

#include <stdbool.h>

struct disk_claim;
struct export;
struct export_options;
struct exports;

enum { EXPORT_JOBS_MAX = 64 };

// Ends the export, which is marked as ending, and removes it from the list. May wait.
typedef void export_stop_job(struct export *export);
typedef void export_restore_job(struct exports *exports, const struct export_options *options,
                                const struct disk_claim *claim);

// Returns when no export is left, including those that were being created or deleted. Waits.
void export_jobs_stop_all(struct exports *exports, export_stop_job *stop);
// Calls `restore` for each export that an earlier worker saved, and returns after the last. Waits.
void export_jobs_restore_all(struct exports *exports, export_restore_job *restore);
// Begins one such call. False if too many are under way. Does not wait.
bool export_jobs_try_restore(struct exports *exports, export_restore_job *restore,
                             const struct export_options *options, const struct disk_claim *claim);

// SPDX-License-Identifier: Apache-2.0
// The work of each subcommand of lunvm-backup. Each returns the exit status.
#pragma once

#include <limits.h>
#include <stdint.h>

struct cli_call;
struct cli_table;
struct json_object;

enum { WORK_WHY_BYTES = 3 * PATH_MAX };

// place_work.c
int work_place_add(const struct cli_call *call);
int work_place_set(const struct cli_call *call);
int work_place_remove(const struct cli_call *call);
int work_place_list(const struct cli_call *call);
int work_place_vms(const struct cli_call *call);
int work_replicate(const struct cli_call *call);

// job_settings.c: add and set.
int work_job_change(const struct cli_call *call);

// job_work.c
int work_job_remove(const struct cli_call *call);
int work_job_unprotect(const struct cli_call *call);
int work_job_list(const struct cli_call *call);
int work_job_run(const struct cli_call *call);
int work_job_run_due(const struct cli_call *call);
int work_job_prune(const struct cli_call *call);

// recover_work.c
int work_catalog_recover(const struct cli_call *call);
int work_catalog_kit(const struct cli_call *call);

// catalog_work.c
int work_catalog_list(const struct cli_call *call);
int work_catalog_show(const struct cli_call *call);
int work_catalog_delete(const struct cli_call *call);
int work_catalog_undelete(const struct cli_call *call);

// server_work.c
int work_catalog_expire(const struct cli_call *call);
int work_catalog_set_aside(const struct cli_call *call);

// guest_files_work.c
int work_catalog_files(const struct cli_call *call);
int work_catalog_extract(const struct cli_call *call);
int work_catalog_open(const struct cli_call *call);
int work_catalog_close(const struct cli_call *call);

// restore_work.c
int work_catalog_verify(const struct cli_call *call);
int work_catalog_restore(const struct cli_call *call);

// work_output.c. Prints `result` with --json, and otherwise a table with a row for each of `rows`.
int work_print(const struct cli_call *call, struct json_object *result, struct json_object *rows,
               const char *titles, void (*add_row)(struct cli_table *, struct json_object *));
// For callbacks.
void work_say(const char *sentence);
void work_warn(const char *sentence);
// A time in seconds since 1970, where 0 is never.
void work_add_time_cell(struct cli_table *table, uint64_t time);

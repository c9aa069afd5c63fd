// SPDX-License-Identifier: Apache-2.0
// Listing, running and removing backup jobs.
#include <stdio.h>
#include <string.h>

#include "base/cli/table.h"
#include "base/jobs/due_jobs.h"
#include "base/json.h"
#include "base/plural.h"
#include "fs/protocol/promises/promise.h"
#include "hypervisor/manage/backup/backup_mark.h"
#include "hypervisor/manage/backup/job_due.h"
#include "hypervisor/manage/backup/job_list.h"
#include "hypervisor/manage/backup/job_run.h"
#include "hypervisor/manage/backup/selection.h"
#include "hypervisor/manage/recovery/manifest.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"

enum { JOBS_AT_ONCE = 2, AGAIN_S = 60 };

// --- list ----------------------------------------------------------------------------------------

static void add_job_row(struct cli_table *table, struct json_object *row)
{
    const char *error = json_text(row, "error");
    cli_table_add(table, "%s", json_text(row, "name"));
    cli_table_add(table, "%s", json_text(row, "place"));
    cli_table_add(table, "%u", json_count(row, "vms"));
    work_add_time_cell(table, json_number(row, "last_success"));
    work_add_time_cell(table, json_number(row, "next_run"));
    cli_table_add(table, "%s%s%s", json_text(row, "state"), *error != '\0' ? ": " : "", error);
}

int work_job_list(const struct cli_call *call)
{
    TEXT(why, WORK_WHY_BYTES);
    CLEANUP_JSON struct json_object *rows =
        backup_jobs_describe(call->operand_count > 0 ? call->operands[0] : NULL, &why);
    return rows == NULL
               ? tool_fail_why(CODE_BACKUP, &why)
               : work_print(call, rows, rows, "NAME\tPLACE\t>VMS\tLAST SUCCESS\tNEXT RUN\tSTATE",
                            add_job_row);
}

// --- run, remove ---------------------------------------------------------------------------------

static void report(const char *directory, struct json_object *backup)
{
    TEXT(size, 32);
    text_add_size(&size, json_number(backup, "bytes"));
    tool_say("%s: %s backup %s, %s%s", basename(directory),
             json_flag(backup, "full") ? "full" : "incremental", json_text(backup, "id"),
             size.bytes, json_flag(backup, "crash_consistent") ? ", crash-consistent" : "");
    (void)fflush(stdout);
}

static int run(const char *name, const struct backup_run_options *options)
{
    TEXT(why, WORK_WHY_BYTES);
    return backup_job_run(name, options, &why)
               ? TOOL_EXIT_OK
               : tool_fail(code_or(&why, CODE_BACKUP), "%s%s%s", options->is_scheduled ? name : "",
                           options->is_scheduled ? ": " : "", why.bytes);
}

int work_job_run(const struct cli_call *call)
{
    int vm_count = 0;
    for (int i = 0; i < call->given_count; i++)
        vm_count += strcmp(call->given[i].option->name, "vm") == 0;
    if (vm_count > 1)
        return tool_refuse("--vm takes one VM; run the command for each");
    return run(call->operands[0], &(struct backup_run_options){.wants_full = cli_has(call, "full"),
                                                               .vm = cli_value(call, "vm"),
                                                               .report = report,
                                                               .store_settings = manifest_store,
                                                               .warn = work_warn});
}

static bool run_scheduled(const char *name)
{
    return run(name, &(struct backup_run_options){.is_scheduled = true,
                                                  .report = report,
                                                  .store_settings = manifest_store,
                                                  .warn = work_warn}) == TOOL_EXIT_OK;
}

static bool list_due(struct paths *names)
{
    TEXT(why, WORK_WHY_BYTES);
    return backup_jobs_list_due(names, &why) || tool_fail_why(CODE_BACKUP, &why) == TOOL_EXIT_OK;
}

int work_job_run_due(const struct cli_call *call)
{
    static const struct due_jobs jobs = {
        .list = list_due, .run = run_scheduled, .at_once = JOBS_AT_ONCE, .again_s = AGAIN_S};
    TEXT(why, WORK_WHY_BYTES);
    (void)call;
    if (promise_run_due(&jobs, ABILITY_BACKUPS, &why))
        return TOOL_EXIT_OK;
    return why.length > 0 ? tool_fail_why(CODE_BACKUP, &why) : TOOL_EXIT_FAILURE;
}

int work_job_prune(const struct cli_call *call)
{
    size_t count = 0;
    TEXT(why, WORK_WHY_BYTES);
    if (!backup_job_prune(
            call->operands[0],
            &(struct backup_run_options){.is_final = cli_has(call, "now"), .warn = work_warn},
            &count, &why))
        return tool_fail_why(CODE_BACKUP, &why);
    tool_say("deleted %zu backup%s", count, plural_s(count));
    return TOOL_EXIT_OK;
}

int work_job_remove(const struct cli_call *call)
{
    TEXT(why, WORK_WHY_BYTES);
    return backup_job_remove(call->operands[0], &why) ? TOOL_EXIT_OK
                                                      : tool_fail_why(CODE_BACKUP, &why);
}

// --- unprotect -----------------------------------------------------------------------------------

static bool check_not_in_job(const char *name, const struct candidates *vms, struct text *why)
{
    BACKUP_JOB(job);
    if (!backup_job_load(&job, name, why))
        return false;
    selection_settle(&job.settings.vms, vms);
    for (size_t i = 0; job.settings.enabled && i < vms->count; i++) {
        if (!selection_includes(&job.settings, &vms->each[i]))
            continue;
        text_fail(why, CODE_BACKUP, "the job %s backs up %s; take the VM out of that job first",
                  name, vms->each[i].directory);
        return false;
    }
    return true;
}

int work_job_unprotect(const struct cli_call *call)
{
    CLEANUP_PATHS struct paths jobs = {.count = 0};
    CANDIDATES(vms);
    TEXT(why, WORK_WHY_BYTES);
    bool is_done = record_list(&backup_job_records, &jobs, &why);
    for (int i = 0; is_done && i < call->operand_count; i++)
        is_done = selection_add_named(&vms, call->operands[i], &why);
    for (size_t i = 0; is_done && i < jobs.count; i++)
        is_done = check_not_in_job(jobs.each[i], &vms, &why);
    for (size_t i = 0; is_done && i < vms.count; i++)
        is_done = backup_mark_write(vms.each[i].directory, "", &why);
    return is_done ? TOOL_EXIT_OK : tool_fail_why(CODE_BACKUP, &why);
}

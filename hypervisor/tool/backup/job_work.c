// SPDX-License-Identifier: Apache-2.0
// Listing, running and removing backup jobs.
#include <stdio.h>
#include <string.h>

#include "base/cli/table.h"
#include "base/host/clock.h"
#include "base/jobs/due_jobs.h"
#include "base/json.h"
#include "fs/protocol/promises/promise.h"
#include "hypervisor/manage/backup/job.h"
#include "hypervisor/manage/backup/job_run.h"
#include "hypervisor/manage/backup/selection.h"
#include "hypervisor/tool/backup/backup_work.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/tool/tool_revision.h"
#include "hypervisor/vm/catalog/vm_names.h"

enum { JOBS_AT_ONCE = 2, AGAIN_S = 60 };

// --- list ----------------------------------------------------------------------------------------

static const char *state_of(const struct backup_job *job, uint64_t now)
{
    bool is_running = backup_job_is_running(job);
    if (is_running)
        return "running";
    if (!json_flag(job->record.value, "enabled"))
        return "disabled";
    if (backup_job_is_overdue(job, false, now))
        return "overdue";
    if (*json_text(job->state, "error") != '\0' || json_flag(job->state, "unfinished"))
        return "failed";
    return json_number(job->state, "success") != 0 ? "ok" : "new";
}

static void add_member(struct json_object *members, const struct backup_job *job,
                       struct json_object *vm, bool is_missing)
{
    const char *identity = json_text(vm, "identity");
    struct json_object *member = json_append_object(members);
    struct json_object *result =
        selection_find(json_object_object_get(job->state, "vms"), identity);
    TEXT(series, NAME_MAX + 1);
    text_add(&series, "%s-%s", json_text(job->record.value, "id"), identity);
    json_add_text(member, "directory", json_text(vm, "directory"));
    json_add_flag(member, "named",
                  selection_find(json_object_object_get(job->record.value, "vms"), identity) !=
                      NULL);
    json_add_flag(member, "missing", is_missing);
    json_add_text(member, "series", series.bytes);
    work_add_time(member, "last_success", json_number(result, "success"));
    json_add_text(member, "error", json_text_or(result, "error", NULL));
}

// For one VM it says nothing about the others, which its user may not be allowed to see.
static struct json_object *list_members(const struct backup_job *job, struct json_object *vms,
                                        bool is_of_one)
{
    struct json_object *settings = job->record.value, *members = json_object_new_array();
    for (size_t i = 0; i < json_length(vms); i++) {
        if (selection_includes(settings, json_at(vms, i)))
            add_member(members, job, json_at(vms, i), false);
    }
    for (unsigned i = 0; !is_of_one && i < json_count(settings, "vms"); i++) {
        struct json_object *named = json_element(settings, "vms", i);
        if (selection_find(vms, json_text(named, "identity")) == NULL)
            add_member(members, job, named, true);
    }
    return members;
}

static void copy_members(struct json_object *row, struct json_object *settings,
                         const char *const *names)
{
    for (; *names != NULL; names++)
        json_object_object_add(row, *names,
                               json_object_get(json_object_object_get(settings, *names)));
}

static void describe(struct json_object *row, const struct backup_job *job, bool is_of_one)
{
    static const char *const always[] = {"place",          "enabled", "interval_seconds",
                                         "offset_seconds", "keep",    "full_every",
                                         "verify",         NULL};
    static const char *const choice[] = {"all", "tags", "folders", NULL};
    uint64_t now = clock_now_s(CLOCK_REALTIME);
    const char *state = state_of(job, now);
    bool was_cut_off = json_flag(job->state, "unfinished") && strcmp(state, "running") != 0;
    json_add_text(row, "name", job->record.name);
    copy_members(row, job->record.value, always);
    json_add_text(row, "state", state);
    work_add_time(row, "last_success", json_number(job->state, "success"));
    work_add_time(row, "next_run",
                  json_flag(job->record.value, "enabled") ? backup_job_next_time(job, now) : 0);
    json_add_text(row, "node", json_text_or(job->state, "node", NULL));
    if (is_of_one)
        return;
    copy_members(row, job->record.value, choice);
    json_add_text(row, "revision", revision_of_json(json_object_get(job->record.value)).digits);
    json_add_text(row, "error",
                  was_cut_off ? "the last run was killed, or its host has failed"
                              : json_text_or(job->state, "error", NULL));
}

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

static struct json_object *survey_one(const char *name, struct text *why)
{
    char directory[PATH_MAX];
    struct json_object *vm =
        vm_name_resolve(name, NULL, directory, why) ? selection_identify(directory, why) : NULL;
    struct json_object *vms = vm != NULL ? json_object_new_array() : NULL;
    if (vm != NULL)
        json_object_array_add(vms, vm);
    return vms;
}

int work_job_list(const struct cli_call *call)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    CLEANUP_JSON struct json_object *vms = NULL;
    bool is_of_one = call->operand_count > 0;
    TEXT(why, WORK_WHY_BYTES);
    if (record_list(&backup_job_records, &names, &why) && (is_of_one || names.count > 0))
        vms = is_of_one ? survey_one(call->operands[0], &why) : selection_survey(&why);
    for (size_t i = 0; i < names.count && why.length == 0; i++) {
        BACKUP_JOB(job);
        if (!backup_job_load(&job, names.each[i], &why))
            break;
        CLEANUP_JSON struct json_object *members = list_members(&job, vms, is_of_one);
        if (is_of_one && json_length(members) == 0)
            continue;
        struct json_object *row = json_append_object(rows);
        describe(row, &job, is_of_one);
        json_object_object_add(row, "vms", json_object_get(members));
    }
    return why.length > 0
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

static void warn(const char *sentence)
{
    tool_say_warning("warning: %s", sentence);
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
    return run(call->operands[0], &(struct backup_run_options){.wants_full = cli_has(call, "full"),
                                                               .report = report,
                                                               .warn = warn});
}

static bool run_scheduled(const char *name)
{
    return run(name, &(struct backup_run_options){
                         .is_scheduled = true, .report = report, .warn = warn}) == TOOL_EXIT_OK;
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

int work_job_remove(const struct cli_call *call)
{
    TEXT(why, WORK_WHY_BYTES);
    return backup_job_remove(call->operands[0], &why) ? TOOL_EXIT_OK
                                                      : tool_fail_why(CODE_BACKUP, &why);
}

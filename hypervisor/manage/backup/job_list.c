// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/job_list.h"

#include <string.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/backup/job_due.h"
#include "hypervisor/manage/backup/job_run.h"
#include "hypervisor/manage/backup/selection.h"
#include "hypervisor/vm/files/revision.h"

static const char *state_of(const struct backup_job *job, uint64_t now)
{
    bool is_running = backup_job_is_running(job);
    if (is_running)
        return "running";
    if (!job->settings.enabled)
        return "disabled";
    if (backup_job_is_overdue(job, false, now))
        return "overdue";
    if (job->state.error != NULL || job->state.unfinished)
        return "failed";
    return job->state.success != 0 ? "ok" : "new";
}

static void add_if_known(struct json_object *row, const char *name, bool is_known, uint64_t value)
{
    json_object_object_add(row, name, is_known ? json_object_new_uint64(value) : NULL);
}

void job_list_add_time(struct json_object *row, const char *name, uint64_t time)
{
    add_if_known(row, name, time != 0, time);
}

static void add_figures(struct json_object *member, const struct job_figures *figures)
{
    job_list_add_time(member, "last_failure", figures->failure);
    add_if_known(member, "last_duration_ms", figures->duration_ms != 0, figures->duration_ms);
    add_if_known(member, "last_bytes", figures->duration_ms != 0, figures->bytes);
    add_if_known(member, "good_backups", figures->good.is_set, figures->good.value);
    add_if_known(member, "damaged_backups", figures->damaged.is_set, figures->damaged.value);
}

#define CUT_OFF "the last run was killed, or its host has failed"

static bool has_failed_vm(const struct job_state *state)
{
    for (size_t i = 0; i < state->vms.count; i++) {
        const struct job_vm *result = job_vm_at(&state->vms, i);
        if (result->error != NULL && result->figures.failure >= state->attempt)
            return true;
    }
    return false;
}

// Why the last run has not come to a VM, or NULL. A run in which VMs have failed has come to all,
// and its error names them, although this VM's user may not be allowed to see them.
static const char *explain_missed(const struct backup_job *job, uint64_t success)
{
    const struct job_state *state = &job->state;
    if (success > state->attempt || backup_job_is_running(job))
        return NULL;
    return state->unfinished ? CUT_OFF : has_failed_vm(state) ? NULL : state->error;
}

static void add_state(struct json_object *member, const struct backup_job *job,
                      const struct job_vm *result, bool is_missing)
{
    const char *of_job = state_of(job, clock_now_s(CLOCK_REALTIME));
    uint64_t success = result != NULL ? result->success : 0;
    const char *problem = is_missing                                ? "the VM is gone"
                          : result != NULL && result->error != NULL ? result->error
                                                                    : explain_missed(job, success);
    bool is_halted = strcmp(of_job, "disabled") == 0 || strcmp(of_job, "overdue") == 0;
    json_add_text(member, "state",
                  is_halted         ? of_job
                  : problem != NULL ? "failed"
                  : success != 0    ? "ok"
                                    : "new");
    json_add_text(member, "problem", problem);
}

static void add_member(struct json_object *members, const struct backup_job *job,
                       const struct job_vm *vm, bool is_missing)
{
    struct json_object *member = json_append_object(members);
    const struct job_vm *result = job_vm_find_same(&job->state.vms, vm);
    const struct job_series *own = backup_job_find_series(job, vm->id);
    TEXT(series, NAME_MAX + 1);
    backup_job_name_series(job, vm->identity, own != NULL ? own->number : 1, &series);
    json_add_text(member, "id", vm->id[0] != '\0' ? vm->id : NULL);
    json_add_text(member, "directory", vm->directory);
    json_add_flag(member, "named", is_missing || job_vm_find(&job->settings.vms, vm->id) != NULL);
    json_add_flag(member, "missing", is_missing);
    json_add_text(member, "series", series.bytes);
    job_list_add_time(member, "last_success", result != NULL ? result->success : 0);
    json_add_text(member, "error", result != NULL ? result->error : NULL);
    add_state(member, job, result, is_missing);
    add_figures(member, result != NULL ? &result->figures : &(struct job_figures){.failure = 0});
}

// For one VM it says nothing about the others, which its user may not be allowed to see.
static struct json_object *list_members(const struct backup_job *job, const struct candidates *vms,
                                        bool is_of_one)
{
    const struct job_settings *settings = &job->settings;
    struct json_object *members = json_object_new_array();
    selection_settle(&settings->vms, vms);
    selection_settle(&job->state.vms, vms);
    for (size_t i = 0; i < vms->count; i++) {
        struct job_vm entry = {.directory = NULL};
        selection_describe(&vms->each[i], &entry);
        if (selection_includes(settings, &vms->each[i]))
            add_member(members, job, &entry, false);
        layout_release(&job_named_layout, &entry);
    }
    for (size_t i = 0; !is_of_one && i < settings->vms.count; i++) {
        if (selection_find(vms, job_vm_at(&settings->vms, i)->id) == NULL)
            add_member(members, job, job_vm_at(&settings->vms, i), true);
    }
    return members;
}

static void add_texts(struct json_object *row, const char *name, const struct paths *texts)
{
    struct json_object *all = json_add_array(row, name);
    for (size_t i = 0; i < texts->count; i++)
        json_append_text(all, texts->each[i]);
}

// NULL if the list is for another VM.
static struct json_object *add_exclusion(struct json_object *all, const struct candidates *vms,
                                         bool is_of_one, const char *vm_id, const char *directory)
{
    const struct candidate *vm = selection_find(vms, vm_id);
    if (vm == NULL && is_of_one)
        return NULL;
    struct json_object *entry = json_append_object(all);
    json_add_text(entry, "vm_id", vm_id);
    json_add_text(entry, "directory", vm != NULL ? vm->directory : directory);
    json_add_flag(entry, "missing", vm == NULL);
    return entry;
}

static void add_exclusions(struct json_object *row, const struct job_settings *settings,
                           const struct candidates *vms, bool is_of_one)
{
    struct json_object *of_vms = json_add_array(row, "excluded_vms"),
                       *of_disks = json_add_array(row, "excluded_disks");
    for (size_t i = 0; i < settings->excluded_vms.count; i++) {
        const struct job_vm *vm = job_vm_at(&settings->excluded_vms, i);
        add_exclusion(of_vms, vms, is_of_one, vm->id, vm->directory);
    }
    for (size_t i = 0; i < settings->excluded_disks.count; i++) {
        const struct job_disk *disk = (const struct job_disk *)settings->excluded_disks.items + i;
        struct json_object *entry =
            add_exclusion(of_disks, vms, is_of_one, disk->vm_id, disk->directory);
        if (entry == NULL)
            continue;
        json_add_text(entry, "disk_id", disk->id);
        json_add_text(entry, "file", disk->file);
    }
}

static void describe(struct json_object *row, const struct backup_job *job, bool is_of_one)
{
    const struct job_settings *settings = &job->settings;
    uint64_t now = clock_now_s(CLOCK_REALTIME);
    const char *state = state_of(job, now);
    bool was_cut_off = job->state.unfinished && strcmp(state, "running") != 0;
    json_add_text(row, "name", job->record.name);
    json_add_text(row, "place", settings->place);
    json_add_flag(row, "enabled", settings->enabled);
    json_add_number(row, "interval_seconds", settings->interval_seconds);
    json_object_object_add(row, "offset_seconds",
                           settings->offset_seconds.is_set
                               ? json_object_new_uint64(settings->offset_seconds.value)
                               : NULL);
    json_add_number(row, "keep", settings->keep.last);
    json_add_number(row, "keep_daily", settings->keep.periods[RETENTION_DAY]);
    json_add_number(row, "keep_weekly", settings->keep.periods[RETENTION_WEEK]);
    json_add_number(row, "keep_monthly", settings->keep.periods[RETENTION_MONTH]);
    json_add_flag(row, "library", settings->has_library);
    json_add_flag(row, "compress", settings->compress);
    json_add_number(row, "full_every", settings->full_every);
    json_add_flag(row, "verify", settings->verify);
    json_add_text(row, "state", state);
    job_list_add_time(row, "last_success", job->state.success);
    job_list_add_time(row, "next_run", settings->enabled ? backup_job_next_time(job, now) : 0);
    json_add_text(row, "node", job->state.node[0] != '\0' ? job->state.node : NULL);
    if (is_of_one)
        return;
    job_list_add_time(row, "last_failure", job->state.failure);
    add_if_known(row, "last_duration_ms", job->state.duration_ms != 0, job->state.duration_ms);
    json_add_text(row, "settings_error", job->state.settings_error);
    json_add_text(row, "retention_hold", backup_job_find_hold(job));
    json_add_flag(row, "all", settings->all);
    add_texts(row, "tags", &settings->tags);
    add_texts(row, "folders", &settings->folders);
    json_add_text(row, "revision", revision_of_json(json_object_get(job->record.value)).digits);
    json_add_text(row, "error", was_cut_off ? CUT_OFF : job->state.error);
}

struct json_object *backup_jobs_describe(const char *vm, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    CANDIDATES(vms);
    bool is_of_one = vm != NULL;
    if (record_list(&backup_job_records, &names, why) && (is_of_one || names.count > 0))
        (void)(is_of_one ? selection_add_named(&vms, vm, why) : selection_survey(&vms, why));
    for (size_t i = 0; i < names.count && why->length == 0; i++) {
        BACKUP_JOB(job);
        if (!backup_job_load(&job, names.each[i], why))
            return NULL;
        CLEANUP_JSON struct json_object *members = list_members(&job, &vms, is_of_one);
        if (is_of_one && json_length(members) == 0)
            continue;
        struct json_object *row = json_append_object(rows);
        describe(row, &job, is_of_one);
        add_exclusions(row, &job.settings, &vms, is_of_one);
        json_object_object_add(row, "vms", json_object_get(members));
    }
    return why->length == 0 ? json_object_get(rows) : NULL;
}

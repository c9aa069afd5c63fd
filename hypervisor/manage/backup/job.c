// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/job.h"

#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/jobs/due_jobs.h"
#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/records/record_folder.h"

#define VM(...)             LAYOUT_MEMBER(struct job_vm, __VA_ARGS__)
#define FIGURE(name, type)  LAYOUT_NAMED(#name, struct job_vm, figures.name, type)
#define SETTING(...)        LAYOUT_MEMBER(struct job_settings, __VA_ARGS__)
#define SERIES(...)         LAYOUT_MEMBER(struct job_series, __VA_ARGS__)
#define DISK(...)           LAYOUT_MEMBER(struct job_disk, __VA_ARGS__)
#define NAMED(name, ...)    LAYOUT_NAMED(name, struct job_settings, __VA_ARGS__)
#define FORMER(name, field) LAYOUT_NAMED(name, struct former_retention, field, LAYOUT_NUMBER)
#define STATE(...)          LAYOUT_MEMBER(struct job_state, __VA_ARGS__)

// Release 0.4.0 has stored this after the name of the place, to keep 0.3.0 from running some jobs.
#define VERSION_2 "/2"

const struct layout job_named_layout =
    LAYOUT(struct job_vm, VM(id, LAYOUT_TEXT), VM(identity, LAYOUT_TEXT),
           VM(directory, LAYOUT_STRING, .is_required = true));

const struct layout job_result_layout =
    LAYOUT(struct job_vm, VM(id, LAYOUT_TEXT), VM(identity, LAYOUT_TEXT),
           VM(directory, LAYOUT_STRING, .is_required = true), VM(success, LAYOUT_NUMBER),
           VM(error, LAYOUT_STRING), VM(retention_hold, LAYOUT_STRING),
           FIGURE(failure, LAYOUT_NUMBER), FIGURE(duration_ms, LAYOUT_NUMBER),
           FIGURE(bytes, LAYOUT_NUMBER), FIGURE(restored_bytes, LAYOUT_NUMBER),
           FIGURE(good, LAYOUT_OPTIONAL), FIGURE(damaged, LAYOUT_OPTIONAL));

const struct layout job_series_layout =
    LAYOUT(struct job_series, SERIES(vm_id, LAYOUT_TEXT), SERIES(place, LAYOUT_TEXT),
           SERIES(number, LAYOUT_NUMBER, .fallback = 1), SERIES(newest, LAYOUT_TEXT));

const struct layout job_disk_layout =
    LAYOUT(struct job_disk, DISK(vm_id, LAYOUT_TEXT), DISK(id, LAYOUT_TEXT),
           DISK(directory, LAYOUT_STRING, .is_required = true),
           DISK(file, LAYOUT_STRING, .is_required = true));

const struct layout former_retention_layout = LAYOUT(
    struct former_retention, FORMER("left_seconds", grace.left_s), FORMER("seen", grace.seen),
    FORMER("keep", policy.last), FORMER("keep_daily", policy.periods[RETENTION_DAY]),
    FORMER("keep_weekly", policy.periods[RETENTION_WEEK]),
    FORMER("keep_monthly", policy.periods[RETENTION_MONTH]),
    FORMER("interval_seconds", policy.rhythm.interval_s),
    FORMER("offset_seconds", policy.rhythm.offset_s));

const struct layout job_settings_layout =
    LAYOUT(struct job_settings, SETTING(id, LAYOUT_TEXT, .is_required = true),
           SETTING(added, LAYOUT_NUMBER), SETTING(changed, LAYOUT_NUMBER),
           NAMED("place", versioned_place, LAYOUT_TEXT, .is_required = true),
           SETTING(interval_seconds, LAYOUT_NUMBER, .is_required = true),
           SETTING(offset_seconds, LAYOUT_OPTIONAL),
           NAMED("keep", keep.last, LAYOUT_NUMBER, .is_required = true),
           NAMED("keep_daily", keep.periods[RETENTION_DAY], LAYOUT_NUMBER),
           NAMED("keep_weekly", keep.periods[RETENTION_WEEK], LAYOUT_NUMBER),
           NAMED("keep_monthly", keep.periods[RETENTION_MONTH], LAYOUT_NUMBER),
           NAMED("former_retention", former, LAYOUT_LIST, .item = &former_retention_layout),
           SETTING(compress, LAYOUT_FLAG), NAMED("library", has_library, LAYOUT_FLAG),
           SETTING(excluded_vms, LAYOUT_LIST, .item = &job_named_layout),
           SETTING(excluded_disks, LAYOUT_LIST, .item = &job_disk_layout),
           SETTING(full_every, LAYOUT_NUMBER, .is_required = true),
           SETTING(verify, LAYOUT_FLAG, .is_required = true),
           SETTING(enabled, LAYOUT_FLAG, .is_required = true),
           SETTING(all, LAYOUT_FLAG, .is_required = true),
           SETTING(vms, LAYOUT_LIST, .item = &job_named_layout),
           SETTING(tags, LAYOUT_TEXTS, .is_required = true),
           SETTING(folders, LAYOUT_TEXTS, .is_required = true), SETTING(choice, LAYOUT_TEXT),
           SETTING(volumes, LAYOUT_TEXTS));

static const struct layout state_layout = LAYOUT(
    struct job_state, STATE(version, LAYOUT_NUMBER), STATE(id, LAYOUT_TEXT),
    STATE(attempt, LAYOUT_NUMBER), STATE(success, LAYOUT_NUMBER), STATE(failure, LAYOUT_NUMBER),
    STATE(counted, LAYOUT_NUMBER), STATE(other_runs, LAYOUT_JSON),
    STATE(duration_ms, LAYOUT_NUMBER), STATE(node, LAYOUT_TEXT), STATE(error, LAYOUT_STRING),
    STATE(settings_error, LAYOUT_STRING), STATE(predecessors, LAYOUT_TEXTS),
    STATE(unfinished, LAYOUT_FLAG), STATE(freezing, LAYOUT_STRING), STATE(choice, LAYOUT_TEXT),
    STATE(vms, LAYOUT_LIST, .item = &job_result_layout),
    STATE(series, LAYOUT_LIST, .item = &job_series_layout));

void backup_job_close(struct backup_job *job)
{
    record_close(&job->record);
    layout_release(&job_settings_layout, &job->settings);
    layout_release(&state_layout, &job->state);
}

bool backup_job_decode_any(struct backup_job *job, struct text *why)
{
    struct job_settings *settings = &job->settings;
    if (!record_decode(&job->record, &job_settings_layout, settings, why))
        return false;
    size_t length = strcspn(settings->versioned_place, "/");
    const char *version = settings->versioned_place + length;
    text_copy(settings->place, MIN(sizeof(settings->place), length + 1), settings->versioned_place);
    if (*version == '\0' || strcmp(version, VERSION_2) == 0)
        return true;
    text_fail(why, CODE_OTHER_RELEASE, "the backup job %s needs a newer lunvm", job->record.name);
    return false;
}

bool backup_job_store(struct backup_job *job, struct text *why)
{
    struct job_settings *settings = &job->settings;
    text_copy(settings->versioned_place, sizeof(settings->versioned_place), settings->place);
    return record_store(&job->record, &job_settings_layout, settings, why);
}

bool backup_job_decode(struct backup_job *job, struct text *why)
{
    const struct job_settings *settings = &job->settings;
    if (!backup_job_decode_any(job, why))
        return false;
    if (strlen(settings->id) == PLACE_ID_BYTES - 1 && settings->interval_seconds > 0 &&
        settings->keep.last > 0 && settings->full_every > 0)
        return true;
    text_fail(why, CODE_FILE, "%s/%s.json is damaged", job->record.folder.path, job->record.name);
    return false;
}

static void reset_state(struct backup_job *job)
{
    layout_release(&state_layout, &job->state);
    job->state.version = RECORD_VERSION;
    text_copy(job->state.id, sizeof(job->state.id), job->settings.id);
}

bool backup_job_load_state(struct backup_job *job, struct text *why)
{
    CLEANUP_JSON struct json_object *value = NULL;
    const struct record_file file = record_file(&job->record, BACKUP_JOB_STATE);
    TEXT(problem, NAME_MAX);
    reset_state(job);
    if (!json_folder_load(&job->record.folder, file.name, &value, why))
        return false;
    // A removal that was cut off can have left the state of an earlier job with this name.
    if (strcmp(json_text(value, "id"), job->settings.id) != 0 ||
        layout_read(&state_layout, value, &job->state, &problem))
        return true;
    text_fail(why, CODE_FILE, "%s/%s is damaged: %s", job->record.folder.path, file.name,
              problem.bytes);
    return false;
}

bool backup_job_load(struct backup_job *job, const char *name, struct text *why)
{
    return record_load(&job->record, &backup_job_records, name, why) &&
           backup_job_decode(job, why) && backup_job_load_state(job, why);
}

bool backup_job_save_state(const struct backup_job *job, struct text *why)
{
    CLEANUP_JSON struct json_object *value = layout_write(&state_layout, &job->state);
    return json_folder_save_spared(&job->record.folder,
                                   record_file(&job->record, BACKUP_JOB_STATE).name, value, why);
}

bool backup_job_make_files(struct backup_job *job, struct text *why)
{
    const struct record *record = &job->record;
    reset_state(job);
    CLEANUP_CLOSE int late =
        json_folder_lock(&record->folder, record_file(record, BACKUP_JOB_LATE).name, true, why);
    if (late < 0)
        return false;
    CLEANUP_CLOSE int lock =
        json_folder_lock(&record->folder, record_file(record, BACKUP_JOB_LOCK).name, true, why);
    return lock >= 0 && backup_job_save_state(job, why);
}

struct job_vm *job_vm_find(const struct layout_list *vms, const char *id)
{
    for (size_t i = 0; i < vms->count; i++) {
        if (strcmp(job_vm_at(vms, i)->id, id) == 0)
            return job_vm_at(vms, i);
    }
    return NULL;
}

struct job_vm *job_vm_find_same(const struct layout_list *vms, const struct job_vm *vm)
{
    struct job_vm *found = vm->id[0] != '\0' ? job_vm_find(vms, vm->id) : NULL;
    for (size_t i = 0; found == NULL && i < vms->count; i++) {
        struct job_vm *other = job_vm_at(vms, i);
        if ((other->id[0] == '\0' || vm->id[0] == '\0') &&
            strcmp(other->identity, vm->identity) == 0)
            found = other;
    }
    return found;
}

struct job_series *backup_job_find_series(const struct backup_job *job, const char *vm_id)
{
    struct job_series *all = job->state.series.items;
    for (size_t i = 0; i < job->state.series.count; i++) {
        if (strcmp(all[i].vm_id, vm_id) == 0 && strcmp(all[i].place, job->settings.place) == 0)
            return &all[i];
    }
    return NULL;
}

void backup_job_name_series(const struct backup_job *job, const char *identity, uint64_t number,
                            struct text *name)
{
    text_add(name, "%s-%s", job->settings.id, identity);
    if (number > 1)
        text_add(name, "-%llu", (unsigned long long)number);
}

bool backup_job_is_running(const struct backup_job *job)
{
    return json_folder_is_locked(&job->record.folder,
                                 record_file(&job->record, BACKUP_JOB_LOCK).name);
}

void backup_job_post(const struct backup_job *job, enum event_level level, const char *kind,
                     const char *what, const char *detail)
{
    TEXT(message, EVENT_MESSAGE_BYTES);
    text_add(&message, "the backup job %s %s%s", job->record.name, what, detail);
    event_post(
        job->record.folder.path,
        &(struct event_post){
            .kind = kind, .message = message.bytes, .user = "", .origin = "", .level = level});
}

// --- times ---------------------------------------------------------------------------------------

static uint64_t interval_of(const struct backup_job *job)
{
    return job->settings.interval_seconds;
}

static struct job_rhythm rhythm_of(const struct backup_job *job)
{
    return (struct job_rhythm){interval_of(job), job->settings.offset_seconds.value};
}

static struct job_times times_of(const struct backup_job *job)
{
    const struct job_settings *settings = &job->settings;
    // With a time of day, also the first run waits for it.
    bool waits = job->state.success == 0 && settings->offset_seconds.is_set;
    return (struct job_times){.rhythm = rhythm_of(job),
                              .retry_s = BACKUP_JOB_RETRY_S,
                              .added = settings->added,
                              .attempt = job->state.attempt,
                              .success = waits ? settings->added : job->state.success,
                              .has_failed = job->state.error != NULL,
                              .others = job_other_runs_decode(job->state.other_runs)};
}

struct retention_policy backup_job_policy(const struct backup_job *job)
{
    struct retention_policy policy = job->settings.keep;
    policy.rhythm = rhythm_of(job);
    return policy;
}

const char *backup_job_find_hold(const struct backup_job *job)
{
    const char *hold = NULL;
    for (size_t i = 0; hold == NULL && i < job->state.vms.count; i++)
        hold = job_vm_at(&job->state.vms, i)->retention_hold;
    return hold;
}

void backup_job_note_run(struct backup_job *job, uint64_t now)
{
    const struct job_times times = times_of(job);
    json_object_put(job->state.other_runs);
    job->state.other_runs = job_other_runs_encode(job_note_run(&times, now));
    job->state.attempt = now;
}

uint64_t backup_job_period(const struct backup_job *job, uint64_t now)
{
    const struct job_rhythm rhythm = rhythm_of(job);
    return job_period_start(&rhythm, now);
}

uint64_t backup_job_due_time(const struct backup_job *job, uint64_t now)
{
    const struct job_times times = times_of(job);
    return job_due_time(&times, now);
}

uint64_t backup_job_next_time(const struct backup_job *job, uint64_t now)
{
    const struct job_times times = times_of(job);
    return job_next_time(&times, now);
}

bool backup_job_is_overdue(const struct backup_job *job, bool is_running, uint64_t now)
{
    if (!job->settings.enabled)
        return false;
    if (is_running)
        return job->state.unfinished &&
               now > job->state.attempt + interval_of(job) + BACKUP_JOB_OVERDUE_S;
    return now > MAX(backup_job_next_time(job, now), job->settings.changed) + BACKUP_JOB_OVERDUE_S;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/job.h"

#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/jobs/due_jobs.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/places/place.h"

void backup_job_close(struct backup_job *job)
{
    record_close(&job->record);
    json_object_put(job->state);
    job->state = NULL;
}

static bool is_valid(struct json_object *settings)
{
    return strlen(json_text(settings, "id")) == PLACE_ID_BYTES - 1 &&
           json_number(settings, "interval_seconds") > 0 && json_number(settings, "keep") > 0 &&
           json_number(settings, "full_every") > 0;
}

bool backup_job_load(struct backup_job *job, const char *name, struct text *why)
{
    struct record *record = &job->record;
    if (!record_load(record, &backup_job_records, name, why) ||
        !json_folder_load(&record->folder, record_file(record, BACKUP_JOB_STATE).name, &job->state,
                          why))
        return false;
    if (!is_valid(record->value)) {
        text_fail(why, CODE_FILE, "%s/%s.json is damaged", record->folder.path, name);
        return false;
    }
    // A removal that was cut off can have left the state of an earlier job with this name.
    if (strcmp(json_text(job->state, "id"), json_text(record->value, "id")) != 0) {
        json_object_put(job->state);
        job->state = json_folder_new_value();
        json_add_text(job->state, "id", json_text(record->value, "id"));
    }
    return true;
}

bool backup_job_save_state(const struct backup_job *job, struct text *why)
{
    return json_folder_save_spared(
        &job->record.folder, record_file(&job->record, BACKUP_JOB_STATE).name, job->state, why);
}

bool backup_job_make_files(const struct record *record, struct text *why)
{
    const struct json_folder *folder = &record->folder;
    CLEANUP_JSON struct json_object *state = json_folder_new_value();
    json_add_text(state, "id", json_text(record->value, "id"));
    CLEANUP_CLOSE int late =
        json_folder_lock(folder, record_file(record, BACKUP_JOB_LATE).name, true, why);
    if (late < 0)
        return false;
    CLEANUP_CLOSE int lock =
        json_folder_lock(folder, record_file(record, BACKUP_JOB_LOCK).name, true, why);
    return lock >= 0 &&
           json_folder_save_spared(folder, record_file(record, BACKUP_JOB_STATE).name, state, why);
}

bool backup_job_is_running(const struct backup_job *job)
{
    return json_folder_is_locked(&job->record.folder,
                                 record_file(&job->record, BACKUP_JOB_LOCK).name);
}

// --- times ---------------------------------------------------------------------------------------

static uint64_t interval_of(const struct backup_job *job)
{
    return json_number(job->record.value, "interval_seconds");
}

// What makes the job's periods begin at multiples of its interval, as those of due_jobs.h do.
static uint64_t shift_of(const struct backup_job *job)
{
    return interval_of(job) - json_number(job->record.value, "offset_seconds") % interval_of(job);
}

uint64_t backup_job_period(const struct backup_job *job, uint64_t now)
{
    return now - (now + shift_of(job)) % interval_of(job);
}

uint64_t backup_job_due_time(const struct backup_job *job, uint64_t now)
{
    struct json_object *settings = job->record.value;
    uint64_t shift = shift_of(job), added = json_number(settings, "added");
    uint64_t done = json_number(job->state, "success");
    // With a time of day, also the first run waits for it.
    if (done == 0 && json_object_object_get(settings, "offset_seconds") != NULL)
        done = added;
    const struct job_times times = {.interval_s = interval_of(job),
                                    .retry_s = BACKUP_JOB_RETRY_S,
                                    .added = added + shift,
                                    .success = done != 0 ? done + shift : 0};
    return job_is_ahead(&times, now + shift) ? backup_job_period(job, now)
                                             : job_next_period(&times) - shift;
}

uint64_t backup_job_next_time(const struct backup_job *job, uint64_t now)
{
    uint64_t due = backup_job_due_time(job, now), attempt = json_number(job->state, "attempt");
    bool waits = *json_text(job->state, "error") != '\0' && attempt <= now + BACKUP_JOB_RETRY_S;
    return waits ? MAX(due, attempt + MIN(interval_of(job), BACKUP_JOB_RETRY_S)) : due;
}

bool backup_job_is_overdue(const struct backup_job *job, bool is_running, uint64_t now)
{
    if (!json_flag(job->record.value, "enabled"))
        return false;
    if (is_running)
        return json_flag(job->state, "unfinished") &&
               now > json_number(job->state, "attempt") + interval_of(job) + BACKUP_JOB_OVERDUE_S;
    return now > MAX(backup_job_next_time(job, now), json_number(job->record.value, "changed")) +
                     BACKUP_JOB_OVERDUE_S;
}

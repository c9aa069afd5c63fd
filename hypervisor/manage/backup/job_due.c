// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/job_due.h"

#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "hypervisor/manage/backup/job_figures.h"
#include "hypervisor/manage/backup/repository.h"
#include "hypervisor/manage/backup/selection.h"

enum { LEFT_TO_OTHERS_S = 300 };

// --- volumes that this host lacks ----------------------------------------------------------------

static bool chooses_at_each_run(const struct job_settings *settings)
{
    return settings->all || selection_needs_labels(settings);
}

bool backup_job_cannot_reach(const struct backup_job *job, const struct job_vm *earlier)
{
    const struct job_settings *settings = &job->settings;
    return chooses_at_each_run(settings) && !mount_type_is_below_volume(earlier->directory) &&
           (strcmp(settings->choice, job->state.choice) == 0 ||
            paths_find_holder(&settings->volumes, earlier->directory) != NULL);
}

static bool has_all_volumes(const struct backup_job *job)
{
    const struct job_settings *settings = &job->settings;
    CLEANUP_PATHS struct paths mounted = {.count = 0};
    bool has_all = true;
    mount_type_list_volumes(&mounted);
    for (size_t i = 0; chooses_at_each_run(settings) && i < settings->volumes.count; i++)
        has_all &= paths_have(&mounted, settings->volumes.each[i]);
    for (size_t i = 0; i < settings->vms.count; i++)
        has_all &= mount_type_is_below_volume(job_vm_at(&settings->vms, i)->directory);
    for (size_t i = 0; i < job->state.vms.count; i++)
        has_all &= !backup_job_cannot_reach(job, job_vm_at(&job->state.vms, i));
    return has_all;
}

bool backup_job_is_due(const struct backup_job *job, uint64_t since_s)
{
    uint64_t now = clock_now_s(CLOCK_REALTIME);
    return job->settings.enabled && now >= backup_job_next_time(job, now) + since_s;
}

bool backup_job_is_for_this_host(const struct backup_job *job)
{
    return backup_job_is_due(job, LEFT_TO_OTHERS_S) ||
           (backup_job_is_due(job, 0) && has_all_volumes(job) &&
            repository_is_in_reach(job->settings.place));
}

// --- all jobs ------------------------------------------------------------------------------------

// Every host notices it, and the first one records it.
static void report_overdue(const struct backup_job *job, bool is_running, uint64_t now)
{
    time_t due = (time_t)backup_job_due_time(job, now);
    struct stat status;
    TEXT(detail, EVENT_MESSAGE_BYTES);
    TEXT(ignored, 1); // without the lock, it is left to another host or a later round
    CLEANUP_CLOSE int late = json_folder_lock(
        &job->record.folder, record_file(&job->record, BACKUP_JOB_LATE).name, false, &ignored);
    if (late < 0 || fstat(late, &status) != 0 ||
        (status.st_mtim.tv_sec == due && status.st_mtim.tv_nsec == 0))
        return;
    futimens(late, (const struct timespec[]){{.tv_nsec = UTIME_OMIT}, {.tv_sec = due}});
    if (is_running)
        text_add(&detail, "its run on %s has lasted for longer than its interval", job->state.node);
    else
        text_add(&detail, "no host has run it for %llu minutes after its time",
                 (unsigned long long)(now - backup_job_next_time(job, now)) / 60);
    backup_job_post(job, EVENT_WARNING, "backup.overdue", "is overdue: ", detail.bytes);
}

bool backup_jobs_list_due(struct paths *names, struct text *why)
{
    CLEANUP_PATHS struct paths all = {.count = 0};
    bool is_whole = record_list(&backup_job_records, &all, why);
    for (size_t i = 0; i < all.count; i++) {
        BACKUP_JOB(job);
        uint64_t now = clock_now_s(CLOCK_REALTIME);
        TEXT(ignored, 1); // only the first failure is reported
        if (!backup_job_load(&job, all.each[i], is_whole ? why : &ignored)) {
            is_whole = false;
            continue;
        }
        if (job.record.is_on_copy) // rule 105
            continue;
        bool is_running = backup_job_is_running(&job);
        if (backup_job_is_overdue(&job, is_running, now))
            report_overdue(&job, is_running, now);
        if (!is_running && (backup_job_is_due(&job, 0) || job_figures_are_old(&job)))
            paths_add(names, all.each[i]);
    }
    return is_whole;
}

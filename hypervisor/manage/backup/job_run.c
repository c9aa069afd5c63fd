// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/job_run.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/node_name.h"
#include "base/host/paths.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/plural.h"
#include "fs/protocol/promises/host_clocks.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/backup_mark.h"
#include "hypervisor/manage/backup/deletion.h"
#include "hypervisor/manage/backup/job_due.h"
#include "hypervisor/manage/backup/job_figures.h"
#include "hypervisor/manage/backup/job_snapshots.h"
#include "hypervisor/manage/backup/library.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/manage/backup/vm_backup.h"
#include "hypervisor/manage/places/place.h"
#include "hypervisor/operations/freeze.h"
#include "hypervisor/operations/subcommand.h"

enum { ERROR_BYTES = 1024 };

struct run {
    struct backup_job *job;
    const struct backup_run_options *options;
    struct repository *repository;
    struct stop_request stop;
    struct host_clocks clocks;
    uint64_t begun;
    bool is_retry; // by the timer, after a run of this period that has failed or was cut off
    unsigned count, failed_count;
    struct text *failures;
    struct candidates all;
    size_t deleted_count;
    bool has_news; // of the VMs that the settings name
};

static uint64_t now_s(void)
{
    return clock_now_s(CLOCK_REALTIME);
}

// --- the VMs -------------------------------------------------------------------------------------

// The state lists the VMs that the job has now, each with what earlier runs have recorded.
static struct job_vm *add_result(const struct run *run, const struct layout_list *before,
                                 const struct job_vm *vm)
{
    const struct job_vm *earlier = job_vm_find_same(before, vm);
    struct job_vm *result = layout_list_add(&run->job->state.vms, &job_result_layout);
    text_copy(result->id, sizeof(result->id), vm->id);
    text_copy(result->identity, sizeof(result->identity), vm->identity);
    layout_string_set(&result->directory, vm->directory);
    if (earlier != NULL) {
        result->success = earlier->success;
        result->figures = earlier->figures;
        layout_string_set(&result->error, earlier->error);
        layout_string_set(&result->retention_hold, earlier->retention_hold);
    }
    return result;
}

static struct job_vm *add_result_of(const struct run *run, const struct layout_list *before,
                                    const struct candidate *vm)
{
    struct job_vm entry = {.directory = NULL};
    selection_describe(vm, &entry);
    struct job_vm *result = add_result(run, before, &entry);
    layout_release(&job_named_layout, &entry);
    return result;
}

static void fail_vm(struct run *run, struct job_vm *result, const char *error)
{
    layout_string_set(&result->error, error);
    result->figures.failure = now_s();
    text_add(run->failures, "%s%s: %s", run->failed_count++ > 0 ? "; " : "",
             basename(result->directory), error);
}

// A date in the future counts, or hosts whose clocks differ would repeat each other's backups.
static bool is_done_already(const struct run *run, const struct job_vm *result)
{
    return run->is_retry && result->error == NULL &&
           result->success >= backup_job_period(run->job, run->begun);
}

static void warn(const struct run *run, const struct candidate *vm, enum event_level level,
                 const char *kind, const char *what, const char *detail)
{
    TEXT(sentence, ERROR_BYTES);
    text_add(&sentence, "%s: %s: %s", basename(vm->directory), what, detail);
    run->options->warn(sentence.bytes);
    backup_job_post(run->job, level, kind, "has a problem with ", sentence.bytes);
}

static void report_findings(const struct run *run, const struct vm_backup *backup)
{
    TEXT(lost, ERROR_BYTES);
    TEXT(found, ERROR_BYTES);
    text_add(&lost, "%zu backup%s missing or unreadable; see `lunvm catalog show`",
             backup->lost_count, plural(backup->lost_count, " is", "s are"));
    text_add(&found, "%zu backup%s entered again", backup->found_count,
             plural(backup->found_count, " was", "s were"));
    if (backup->has_found_strangers)
        warn(run, backup->vm, EVENT_WARNING, "backup.foreign", "it has a new series of backups",
             "the place has backups of this job that this cluster has not made, as from a copy of "
             "the volume; they were left alone");
    if (backup->lost_count > 0)
        warn(run, backup->vm, EVENT_ERROR, "backup.damaged", "older backups are damaged",
             lost.bytes);
    if (backup->found_count > 0)
        warn(run, backup->vm, EVENT_WARNING, "backup.rebuilt", "its catalog was lost or incomplete",
             found.bytes);
}

static struct vm_backup prepare(struct run *run, struct candidate *vm, struct job_vm *result,
                                struct text *leftover)
{
    return (struct vm_backup){.job = run->job,
                              .repository = run->repository,
                              .vm = vm,
                              .result = result,
                              .wants_full = run->options->wants_full,
                              .stop = &run->stop,
                              .clocks = &run->clocks,
                              .leftover = leftover};
}

// Of all VMs before the first backup, which may need the space of any. Reports the first failure.
static bool prune_all(struct run *run, enum repository_sweep when, struct text *why)
{
    TEXT(later, 1);
    bool is_done = true;
    for (size_t i = 0; i < run->all.count && !stop_request_has_come(&run->stop); i++) {
        struct candidate *vm = &run->all.each[i];
        struct job_vm *result = job_vm_find(&run->job->state.vms, vm->id.text);
        struct vm_backup backup = prepare(run, vm, result, &later);
        if (result == NULL || !selection_includes(&run->job->settings, vm))
            continue;
        is_done &= vm_backup_prune(&backup, is_done ? why : &later);
        run->deleted_count += backup.deleted_count;
        report_findings(run, &backup);
    }
    is_done &= deletion_complete(run->repository,
                                 run->options->is_final
                                     ? NULL
                                     : host_clocks_read(&run->clocks, run->job->record.folder.path),
                                 &run->deleted_count, is_done ? why : &later);
    return repository_sweep(run->repository, when, is_done ? why : &later) && is_done;
}

static void sweep(struct run *run)
{
    TEXT(why, ERROR_BYTES);
    if (stop_request_has_come(&run->stop) ||
        repository_sweep(run->repository,
                         run->options->is_scheduled ? SWEEP_IF_DUE : SWEEP_IF_DELETED, &why))
        return;
    run->options->warn(why.bytes);
    backup_job_post(run->job, EVENT_WARNING, "backup.leftover",
                    "has not deleted old backups: ", why.bytes);
}

static void report_hold(const struct run *run)
{
    const char *hold = backup_job_find_hold(run->job);
    TEXT(sentence, ERROR_BYTES);
    if (hold == NULL)
        return;
    text_add(&sentence, "old backups are not deleted: %s", hold);
    run->options->warn(sentence.bytes);
}

// Unless it `renews`, the administrator's word that the VM needs no backups stands.
static void mark(const struct backup_job *job, const struct candidate *vm, bool renews)
{
    struct backup_mark found;
    TEXT(why, ERROR_BYTES);
    if (backup_mark_read(vm->directory, NULL, &found, &why) &&
        (!found.is_set || (renews && strcmp(found.job, job->record.name) != 0)))
        backup_mark_write(vm->directory, job->record.name, &why);
    if (why.length > 0)
        backup_job_post(job, EVENT_WARNING, "backup.unmarked", "has a problem: ", why.bytes);
}

static bool update_library(const struct run *run, const struct candidate *vm, struct text *why)
{
    CLEANUP_PATHS struct paths skipped = {.count = 0};
    if (library_is_stand_in(vm->directory, NULL) && !library_update(vm->directory, &skipped, why))
        return false;
    for (size_t i = 0; i < skipped.count; i++) {
        TEXT(sentence, ERROR_BYTES);
        text_add(&sentence, "library/%s is not a regular file, and is not in the backup",
                 skipped.each[i]);
        run->options->warn(sentence.bytes);
    }
    return true;
}

static void back_up(struct run *run, struct candidate *vm, struct job_vm *result)
{
    TEXT(leftover, ERROR_BYTES);
    TEXT(why, ERROR_BYTES);
    struct vm_backup backup = prepare(run, vm, result, &leftover);
    uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
    bool is_done = update_library(run, vm, &why) && vm_backup_make(&backup, &why);
    if (backup.made != NULL)
        run->options->report(vm->directory, backup.made);
    report_findings(run, &backup);
    if (is_done && leftover.length > 0)
        warn(run, vm, EVENT_WARNING, "backup.leftover", "an old backup or snapshot was not deleted",
             leftover.bytes);
    if (is_done) {
        result->success = json_number(backup.made, "time");
        layout_string_set(&result->error, NULL);
        mark(run->job, vm, run->job->settings.enabled);
        job_figures_measure(&backup, clock_now_ms(CLOCK_MONOTONIC) - begun_ms);
    } else if (!stop_request_has_come(&run->stop)) {
        fail_vm(run, result, why.bytes);
    }
    json_object_put(backup.made);
}

static void miss_vm(struct run *run, struct job_vm *result)
{
    if (mount_type_is_below_volume(result->directory))
        fail_vm(run, result,
                "the VM was deleted, or is not on this host's volumes; choose the job's VMs again");
    else if (!is_done_already(run, result))
        fail_vm(run, result,
                "its volume is not mounted on this host; mount it, or choose the job's VMs again");
}

// A VM that the job names and that is gone fails until it is taken out: one that was restored in
// its place would be without backups. So does one on a volume that is missing.
static void add_missing(struct run *run, const struct layout_list *before)
{
    struct backup_job *job = run->job;
    for (size_t i = 0; i < job->settings.vms.count; i++) {
        const struct job_vm *named = job_vm_at(&job->settings.vms, i);
        if (selection_find(&run->all, named->id) == NULL)
            miss_vm(run, add_result(run, before, named));
    }
    for (size_t i = 0; i < before->count; i++) {
        const struct job_vm *earlier = job_vm_at(before, i);
        if (backup_job_cannot_reach(job, earlier) &&
            job_vm_find_same(&job->state.vms, earlier) == NULL)
            miss_vm(run, add_result(run, before, earlier));
    }
    text_copy(job->state.choice, sizeof(job->state.choice), job->settings.choice);
}

static void forget_deleted(const struct run *run)
{
    struct job_state *state = &run->job->state;
    for (size_t i = state->series.count; i-- > 0;) {
        const char *id = ((struct job_series *)state->series.items)[i].vm_id;
        if (selection_find(&run->all, id) == NULL && job_vm_find(&state->vms, id) == NULL)
            layout_list_remove(&state->series, &job_series_layout, i);
    }
}

// Release 0.3.0 marks no VM, so only the state says which ones it has backed up.
static void mark_earlier(const struct backup_job *job, const struct candidates *all)
{
    selection_settle(&job->state.vms, all);
    for (size_t i = 0; i < job->state.vms.count; i++) {
        const struct job_vm *earlier = job_vm_at(&job->state.vms, i);
        const struct candidate *vm = selection_find(all, earlier->id);
        if (vm != NULL && earlier->success != 0)
            mark(job, vm, false);
    }
}

// Its directory has become a replica. The VM is a condition at the other site.
static void report_failed_over(const struct run *run, const struct job_vm *earlier)
{
    struct persistent_id id;
    TEXT(sentence, ERROR_BYTES);
    if (job_vm_find_same(&run->job->state.vms, earlier) != NULL ||
        selection_find(&run->all, earlier->id) != NULL ||
        persistent_id_read_path(earlier->directory, &id) != 0 || strcmp(id.text, earlier->id) != 0)
        return;
    text_add(&sentence,
             "%s is no longer a VM of this site; after a fail-over it needs a backup job at the "
             "other site",
             earlier->directory);
    run->options->warn(sentence.bytes);
    backup_job_post(run->job, EVENT_WARNING, "backup.left", "has lost a VM: ", sentence.bytes);
}

static void choose_vms(struct run *run)
{
    struct backup_job *job = run->job;
    const struct job_settings *settings = &job->settings;
    mark_earlier(job, &run->all);
    struct layout_list before = job->state.vms;
    job->state.vms = (struct layout_list){.count = 0};
    run->has_news = selection_settle(&settings->vms, &run->all);
    for (const struct candidate *vm = run->all.each; vm < run->all.each + run->all.count; vm++) {
        TEXT(ignored, 1); // the next run tries again
        if (selection_includes(settings, vm))
            add_result_of(run, &before, vm);
        else if (selection_needs_labels(settings) && vm->problem != NULL)
            fail_vm(run, add_result_of(run, &before, vm), vm->problem);
        else
            job_snapshots_drop(settings, vm, NULL, &ignored);
    }
    add_missing(run, &before);
    forget_deleted(run);
    run->count = (unsigned)job->state.vms.count;
    for (size_t i = 0; i < before.count; i++) {
        report_failed_over(run, job_vm_at(&before, i));
        layout_release(&job_result_layout, job_vm_at(&before, i));
    }
    free(before.items);
}

static bool open_place(struct run *run, struct text *why)
{
    run->repository->restic.stop = &run->stop;
    return repository_open(run->repository, run->job->settings.place, REPOSITORY_USE, why);
}

static bool open_and_survey(struct run *run, struct text *why)
{
    return open_place(run, why) && selection_survey(&run->all, why);
}

// This fails no run, because the VMs have their backups.
static void store_settings(struct run *run)
{
    TEXT(why, ERROR_BYTES);
    TEXT(sentence, ERROR_BYTES);
    if (stop_request_has_come(&run->stop))
        return;
    bool is_stored = backup_job_save_state(run->job, &why) &&
                     run->options->store_settings(run->repository, &why);
    layout_string_set(&run->job->state.settings_error, is_stored ? NULL : why.bytes);
    text_add(&sentence, "the cluster's settings were not backed up: %s", why.bytes);
    if (!is_stored)
        run->options->warn(sentence.bytes);
}

static void finish(struct run *run)
{
    sweep(run);
    job_figures_count(run->job, run->repository);
    store_settings(run);
    report_hold(run);
}

struct turn {
    struct candidate *vm;
    struct job_vm *result;
    uint64_t weight; // 0 unless it has failed before
};

static uint64_t weigh(const struct candidate *vm)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_CLOSE int folder = open(vm->directory, O_PATH | O_CLOEXEC);
    uint64_t blocks = 1;
    paths_add_entries(&names, folder, ".");
    for (size_t i = 0; i < names.count; i++) {
        struct stat status;
        if (fstatat(folder, names.each[i], &status, AT_SYMLINK_NOFOLLOW) == 0)
            blocks += (uint64_t)status.st_blocks;
    }
    return blocks;
}

static int lightest_first(const void *one, const void *other)
{
    const struct turn *a = one, *b = other;
    return (a->weight > b->weight) - (a->weight < b->weight) ?: (a->vm > b->vm) - (a->vm < b->vm);
}

// One that does not fit may leave the place full, and so fail all after it. Those that have failed
// therefore come last, and the largest at the end.
static void back_up_due(struct run *run)
{
    CLEANUP_FREE struct turn *turns = memory_new((run->all.count + 1) * sizeof(*turns));
    size_t count = 0;
    for (struct candidate *vm = run->all.each; vm < run->all.each + run->all.count; vm++) {
        struct job_vm *result = job_vm_find(&run->job->state.vms, vm->id.text);
        if (selection_includes(&run->job->settings, vm) && !is_done_already(run, result))
            turns[count++] = (struct turn){vm, result, result->error != NULL ? weigh(vm) : 0};
    }
    qsort(turns, count, sizeof(*turns), lightest_first);
    for (size_t i = 0; i < count && !stop_request_has_come(&run->stop); i++)
        back_up(run, turns[i].vm, turns[i].result);
}

static bool back_up_all(struct run *run, struct text *why)
{
    const struct job_settings *settings = &run->job->settings;
    TEXT(problem, ERROR_BYTES);
    TEXT(ignored, 1); // each backup tries that again
    if (!open_and_survey(run, why))
        return false;
    if (!library_add_stand_ins(settings, &run->all, &problem)) {
        text_add(run->failures, "library: %s", problem.bytes);
        run->failed_count++;
    }
    choose_vms(run);
    prune_all(run, SWEEP_IF_DELETED, &ignored);
    back_up_due(run);
    finish(run);
    if (run->failed_count > 0)
        text_fail(why, CODE_BACKUP, "%u of %u VM%s %s no new backup: %s", run->failed_count,
                  run->count, plural_s(run->count), plural(run->failed_count, "has", "have"),
                  run->failures->bytes);
    else if (run->stop.has_come)
        text_fail(why, CODE_CANCELLED, "the run was cancelled");
    else if (run->count == 0)
        text_fail(why, CODE_BACKUP, "no VM has the job's tags or is in its folders");
    return why->length == 0;
}

static bool back_up_one(struct run *run, struct text *why)
{
    struct backup_job *job = run->job;
    struct candidate *vm = run->all.each;
    TEXT(ignored, 1); // the backup tries that again
    selection_settle(&job->settings.vms, &run->all);
    selection_settle(&job->state.vms, &run->all);
    if (!selection_includes(&job->settings, vm)) {
        text_fail(why, CODE_BACKUP, "the job %s does not back up %s; see `lunvm backup-job set`",
                  job->record.name, vm->directory);
        return false;
    }
    if (!open_place(run, why))
        return false;
    struct job_vm *result = job_vm_find(&job->state.vms, vm->id.text);
    if (result == NULL)
        result = add_result_of(run, &(struct layout_list){.count = 0}, vm);
    prune_all(run, SWEEP_IF_DELETED, &ignored);
    back_up(run, vm, result);
    finish(run);
    if (run->failed_count > 0)
        text_fail(why, CODE_BACKUP, "%s", run->failures->bytes);
    else if (run->stop.has_come)
        text_fail(why, CODE_CANCELLED, "the run was cancelled");
    return why->length == 0;
}

// --- a run ---------------------------------------------------------------------------------------

static bool thaw_vm(struct vm *vm, void *context, const struct remarks *remarks, struct text *why)
{
    int count;
    (void)context, (void)remarks;
    return freeze_thaw(vm, &count, why);
}

static void thaw(const struct job_state *state)
{
    const char *vm = state->freezing;
    TEXT(ignored, 1); // it may have thawed itself
    for (size_t i = 0; i < state->vms.count; i++) {
        const struct job_vm *result = job_vm_at(&state->vms, i);
        if (result->id[0] != '\0' && strcmp(result->directory, state->freezing) == 0)
            vm = result->id;
    }
    subcommand_run(&(struct subcommand){"thaw", vm, .work = thaw_vm}, &ignored);
}

static void begin(struct run *run)
{
    struct job_state *state = &run->job->state;
    TEXT(ignored, 1); // on a full volume the first snapshot says why
    if (state->freezing != NULL)
        thaw(state);
    layout_string_set(&state->freezing, NULL);
    node_name_own(state->node);
    if (run->options->vm == NULL) {
        run->is_retry = run->options->is_scheduled &&
                        (state->unfinished || backup_job_next_time(run->job, run->begun) >
                                                  backup_job_due_time(run->job, run->begun));
        backup_job_note_run(run->job, run->begun);
        state->unfinished = true;
    }
    backup_job_save_state(run->job, &ignored);
}

// Gives the VMs that the settings name their IDs and their present directories.
static void update_names(const char *name, const struct candidates *all)
{
    BACKUP_JOB(job);
    TEXT(ignored, 1); // the next run tries again
    if (record_take(&job.record, &backup_job_records, name, false, &ignored) &&
        backup_job_decode(&job, &ignored) && selection_settle(&job.settings.vms, all))
        backup_job_store(&job, &ignored);
}

// A failure that lasts is recorded once in each interval. The start of the interval in which that
// was done is the lock file's modification time, which also a full volume can store.
static void report_failure(const struct run *run, int lock, const char *error)
{
    time_t period = (time_t)backup_job_period(run->job, run->begun);
    struct stat status;
    if (fstat(lock, &status) == 0 && status.st_mtim.tv_sec == period && status.st_mtim.tv_nsec == 0)
        return;
    futimens(lock, (const struct timespec[]){{.tv_nsec = UTIME_OMIT}, {.tv_sec = period}});
    backup_job_post(run->job, EVENT_ERROR, "backup.failed", "has failed: ", error);
}

// Closes `lock`.
static bool run_locked(struct backup_job *job, int lock, const struct backup_run_options *options,
                       struct text *why)
{
    REPOSITORY(repository);
    TEXT(failures, ERROR_BYTES);
    TEXT(ignored, 1); // only the first failure is reported
    struct run run = {.job = job,
                      .options = options,
                      .repository = &repository,
                      .begun = now_s(),
                      .failures = &failures};
    bool had_failed = job->state.error != NULL;
    uint64_t begun_ms = clock_now_ms(CLOCK_MONOTONIC);
    stop_request_init(&run.stop);
    begin(&run);
    bool is_done = back_up_all(&run, why);
    if (is_done)
        job->state.success = run.begun;
    else
        job->state.failure = now_s();
    job->state.duration_ms = clock_now_ms(CLOCK_MONOTONIC) - begun_ms;
    layout_string_set(&job->state.error, is_done ? NULL : why->bytes);
    job->state.unfinished = false;
    is_done = backup_job_save_state(job, is_done ? why : &ignored) && is_done;
    if (is_done)
        futimens(lock, NULL);
    if (is_done && had_failed)
        backup_job_post(job, EVENT_INFO, "backup.recovered", "has succeeded again", "");
    if (!is_done && options->is_scheduled) // otherwise the command's own event says it
        report_failure(&run, lock, why->bytes);
    close(lock); // the store waits for it before it moves the job
    if (run.has_news)
        update_names(job->record.name, &run.all);
    selection_release(&run.all);
    return is_done;
}

static bool run_for_one(struct backup_job *job, const struct backup_run_options *options,
                        struct text *why)
{
    REPOSITORY(repository);
    TEXT(failures, ERROR_BYTES);
    struct run run = {
        .job = job, .options = options, .repository = &repository, .failures = &failures};
    stop_request_init(&run.stop);
    begin(&run);
    bool is_done = selection_add_named(&run.all, options->vm, why) && back_up_one(&run, why);
    selection_release(&run.all);
    return backup_job_save_state(job, is_done ? why : &failures) && is_done;
}

static int lock_job(const struct backup_job *job, struct text *why)
{
    return json_folder_lock(&job->record.folder, record_file(&job->record, BACKUP_JOB_LOCK).name,
                            false, why);
}

static bool refuse_running(const struct backup_job *job, struct text *why)
{
    text_fail(why, CODE_BUSY, "the backup job %s is running on %s; try again when it has ended",
              job->record.name, job->state.node[0] != '\0' ? job->state.node : "another host");
    return false;
}

bool backup_job_run(const char *name, const struct backup_run_options *options, struct text *why)
{
    BACKUP_JOB(job);
    if (!backup_job_load(&job, name, why) || !record_check_original(&job.record, why))
        return false;
    if (options->is_scheduled && !backup_job_is_for_this_host(&job)) {
        if (!backup_job_is_due(&job, 0) && job_figures_are_old(&job))
            job_figures_recount(&job);
        return true;
    }
    TEXT(problem, ERROR_BYTES);
    if (!deletion_advance_retention(name, false, &problem))
        options->warn(problem.bytes);
    CLEANUP_CLOSE int lock = lock_job(&job, why);
    if (lock == -EAGAIN)
        return options->is_scheduled || refuse_running(&job, why);
    // Another host may just have run it.
    if (lock < 0 || !backup_job_load(&job, name, why))
        return false;
    if (options->is_scheduled && !backup_job_is_due(&job, 0))
        return true;
    if (options->vm != NULL)
        return run_for_one(&job, options, why);
    int held = lock;
    lock = -1;
    return run_locked(&job, held, options, why);
}

bool backup_job_prune(const char *name, const struct backup_run_options *options, size_t *count,
                      struct text *why)
{
    BACKUP_JOB(job);
    REPOSITORY(repository);
    struct run run = {.job = &job, .options = options, .repository = &repository};
    if (!backup_job_load(&job, name, why) || !record_check_original(&job.record, why) ||
        !deletion_advance_retention(name, options->is_final, why))
        return false;
    CLEANUP_CLOSE int lock = lock_job(&job, why);
    if (lock < 0)
        return lock == -EAGAIN && refuse_running(&job, why);
    bool is_done =
        backup_job_load(&job, name, why) && open_and_survey(&run, why) &&
        (!job.settings.has_library || library_add_stand_ins(&job.settings, &run.all, why));
    selection_settle(&job.settings.vms, &run.all);
    selection_settle(&job.state.vms, &run.all);
    is_done = is_done && prune_all(&run, SWEEP_ALWAYS, why);
    if (is_done) {
        job_figures_count(&job, &repository);
        job_figures_renew(&repository);
    }
    if (options->is_final && run.deleted_count > 0)
        backup_job_post(&job, EVENT_WARNING, "backup.deleted", "has deleted backups for good", "");
    is_done = is_done && backup_job_save_state(&job, why);
    report_hold(&run);
    *count = run.deleted_count;
    selection_release(&run.all);
    return is_done;
}

// The lock file stays, because another host may have opened it already.
bool backup_job_remove(const char *name, struct text *why)
{
    BACKUP_JOB(job);
    const struct record *record = &job.record;
    TEXT(ignored, 1); // a damaged state must not prevent the removal
    if (!record_take(&job.record, &backup_job_records, name, false, why))
        return false;
    // A job that is damaged can be removed too.
    text_copy(job.settings.id, sizeof(job.settings.id), json_text(record->value, "id"));
    backup_job_load_state(&job, &ignored);
    CLEANUP_CLOSE int lock = lock_job(&job, why);
    if (lock < 0)
        return lock == -EAGAIN && refuse_running(&job, why);
    CANDIDATES(all);
    bool is_done = selection_survey(&all, why);
    mark_earlier(&job, &all);
    for (size_t i = 0; is_done && i < all.count; i++)
        is_done = job_snapshots_drop(&job.settings, &all.each[i], NULL, why);
    return is_done && library_remove_stand_ins(job.settings.id, why) &&
           record_remove(record, why) &&
           json_folder_remove_spared(&record->folder, record_file(record, BACKUP_JOB_STATE).name,
                                     why) &&
           json_folder_remove(&record->folder, record_file(record, BACKUP_JOB_LATE).name, why);
}

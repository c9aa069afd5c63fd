// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/vm_backup.h"

#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "fs/protocol/promises/host_clocks.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/deletion.h"
#include "hypervisor/manage/backup/job_snapshots.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/manage/backup/stamp.h"

enum {
    ID_BYTES = 32,
    IDENTITY_BYTES = JOB_SNAPSHOT_BYTES + FILE_IDENTITY_TEXT_BYTES,
    SERIES_NUMBER_MAX = 100
};

// --- the backup ----------------------------------------------------------------------------------

// Adds the name of the newest backup's snapshot, if the VM still has that.
static void find_base(const struct vm_backup *backup, const struct series *series,
                      struct text *base)
{
    struct json_object *newest = series_newest(series);
    TEXT(name, JOB_SNAPSHOT_BYTES);
    TEXT(identity, IDENTITY_BYTES);
    job_snapshot_name(&backup->job->settings, backup->vm, json_text(newest, "id"), &name);
    if (newest != NULL)
        job_snapshot_identify(backup->vm, name.bytes, &identity);
    if (identity.length > 0 && strcmp(identity.bytes, json_text(newest, "snapshot")) == 0)
        text_add(base, "%s", name.bytes);
}

static bool has_chains(const struct series *series)
{
    return series->repository->type->has_chains;
}

// A backup that a user has deleted is of no more use to the job than a damaged one.
static struct retention_backup *summarize_wanted(const struct series *series)
{
    struct retention_backup *all = series_summarize(series);
    for (size_t i = 0; i < series_count(series); i++)
        all[i].is_damaged |= deletion_is_marked(series_at(series, i));
    return all;
}

// An increment that has failed can stay on a share that deletes nothing. Beside it, a second one of
// the same base would not be found to belong to the chain once the catalog is lost.
static bool has_failed_increment(const struct series *series)
{
    const char *base = json_text(series_newest(series), "snapshot");
    for (unsigned i = 0; i < json_count(series->catalog, "discard"); i++) {
        TEXT(absence, 1); // one that cannot be read joins no chain
        CLEANUP_JSON struct json_object *about = series->repository->type->describe(
            series, json_object_get_string(json_element(series->catalog, "discard", i)), &absence);
        if (about != NULL && strcmp(json_text(about, "since"), base) == 0)
            return true;
    }
    return false;
}

// After damage restic gets all bands again, and stores those that a repair has taken out.
static bool can_extend(const struct vm_backup *backup, const struct series *series)
{
    CLEANUP_FREE struct retention_backup *all = summarize_wanted(series);
    size_t count = series_count(series);
    return !backup->wants_full && count > 0 && retention_is_good(all, count - 1) &&
           (has_chains(series) ? count - retention_chain_start(all, count - 1) <
                                         backup->job->settings.full_every &&
                                     !has_failed_increment(series)
                               : !json_flag(series->catalog, "doubted"));
}

static void choose_id(uint64_t now, struct text *id)
{
    char stamp[ID_BYTES], random[PLACE_ID_BYTES];
    struct tm utc;
    CHECK(strftime(stamp, sizeof(stamp), "%Y%m%dT%H%M%SZ", gmtime_r(&(time_t){(time_t)now}, &utc)) >
          0);
    place_make_id(random);
    text_add(id, "%s-%.8s", stamp, random);
}

static bool check_not_stopped(const struct vm_backup *backup, struct text *why)
{
    if (stop_request_has_come(backup->stop))
        text_fail(why, CODE_CANCELLED, "the run was cancelled");
    return !backup->stop->has_come;
}

static void describe_vm(const struct vm_backup *backup, struct json_object *object)
{
    json_add_text(object, "vm", basename(backup->vm->directory));
    json_add_text(object, "job", backup->job->record.name);
    json_add_text(object, "vm_id", backup->vm->id.text);
    json_add_text(object, "identity", backup->vm->id.first);
    json_add_text(object, "directory", backup->vm->directory);
}

static void add_excluded(const struct vm_backup *backup, struct paths *ids,
                         struct json_object *about)
{
    const struct layout_list *all = &backup->job->settings.excluded_disks;
    TEXT(names, NAME_MAX);
    for (size_t i = 0; i < all->count; i++) {
        const struct job_disk *disk = (const struct job_disk *)all->items + i;
        if (strcmp(disk->vm_id, backup->vm->id.text) != 0)
            continue;
        text_add(&names, "%s%s", ids->count > 0 ? ", " : "", disk->file);
        paths_add(ids, disk->id);
    }
    if (ids->count > 0)
        json_add_text(about, "excluded", names.bytes);
}

static uint64_t next_number(const struct series *series)
{
    uint64_t highest = 0;
    for (size_t i = 0; i < series_count(series); i++)
        highest = MAX(highest, json_number(series_at(series, i), "number"));
    return highest + 1;
}

// The server of an append-only place cannot tell otherwise which snapshots of restic are whole.
static void add_followed(const struct series *series, struct json_object *about)
{
    for (size_t i = 0; !has_chains(series) && i < series_count(series); i++) {
        if (*json_text(series_at(series, i), "problem") == '\0')
            json_add_text(about, "follows", json_text(series_at(series, i), "id"));
    }
}

static bool write_backup(const struct vm_backup *backup, const struct series *series,
                         const char *id, struct text *why)
{
    CLEANUP_JSON struct json_object *about = json_object_new_object();
    CLEANUP_PATHS struct paths excluded = {.count = 0};
    bool is_crash_consistent = true;
    TEXT(snapshot, JOB_SNAPSHOT_BYTES);
    TEXT(base, JOB_SNAPSHOT_BYTES);
    TEXT(identity, IDENTITY_BYTES);
    if (can_extend(backup, series))
        find_base(backup, series, &base);
    job_snapshot_name(&backup->job->settings, backup->vm, id, &snapshot);
    if (!job_snapshot_take(backup->job, backup->vm, snapshot.bytes, &is_crash_consistent, why) ||
        !check_not_stopped(backup, why))
        return false;
    job_snapshot_identify(backup->vm, snapshot.bytes, &identity);
    describe_vm(backup, about);
    json_add_text(about, "id", id);
    json_add_text(about, "series", series->id);
    json_add_number(about, "number", next_number(series));
    json_add_number(about, "stamp", stamp_next(stamp_of(series_newest(series))));
    json_add_text(about, "snapshot", identity.bytes);
    json_add_text(about, "node", backup->job->state.node);
    json_add_flag(about, "crash_consistent", is_crash_consistent);
    add_excluded(backup, &excluded, about);
    add_followed(series, about);
    const struct backup_order order = {.vm_id = backup->vm->id.text,
                                       .directory = backup->vm->directory,
                                       .snapshot = snapshot.bytes,
                                       .base = base.length > 0 ? base.bytes : NULL,
                                       .excluded = &excluded,
                                       .compresses = backup->job->settings.compress,
                                       .about = about};
    return series->repository->type->write(series, &order, why);
}

// Without chains, a new backup shares whatever has rotted in the older ones. So it is read whole
// where a chain would begin, and after any damage.
static bool read_back(const struct vm_backup *backup, struct series *series, struct text *why)
{
    const struct job_settings *settings = &backup->job->settings;
    bool is_doubted = !has_chains(series) && json_flag(series->catalog, "doubted");
    uint64_t earlier_count = json_number(series_newest(series), "number") - 1;
    bool is_whole = is_doubted || earlier_count % settings->full_every == 0;
    if ((settings->verify || is_doubted) &&
        !series_verify(series, series_count(series) - 1, !is_whole, why))
        return false;
    series->repository->checks_old_data |=
        is_doubted || (settings->verify && is_whole && earlier_count > 0);
    json_object_object_del(series->catalog, "doubted");
    return true;
}

// Until the repository is repaired there is no better one, so the latest is kept for a salvage.
static bool keep_damaged(struct series *series, struct text *why)
{
    size_t count = series_count(series);
    if (has_chains(series) || *json_text(series_newest(series), "problem") == '\0')
        return false;
    json_add_flag(series_newest(series), "never_good", true);
    if (count > 1 && json_flag(series_at(series, count - 2), "never_good") &&
        json_number(series_at(series, count - 2), "verified") == 0)
        series_discard(series, count - 2, 1);
    text_add(why, "; older backups may share that data, so repair the repository with restic");
    return true;
}

static bool add_backup(struct vm_backup *backup, struct series *series, struct text *why)
{
    TEXT(id, ID_BYTES);
    choose_id(clock_now_s(CLOCK_REALTIME), &id);
    if (!series_announce(series, id.bytes, why) || !write_backup(backup, series, id.bytes, why) ||
        !series_append(series, id.bytes, why))
        return false;
    bool is_good = read_back(backup, series, why) && series_save(series, why);
    if (!is_good && !keep_damaged(series, why)) {
        series_discard(series, series_count(series) - 1, 1);
        return false;
    }
    backup->made = is_good ? json_object_get(series_newest(series)) : NULL;
    text_copy(backup_job_find_series(backup->job, backup->vm->id.text)->newest, BACKUP_ID_BYTES,
              id.bytes);
    json_object_object_del(series->catalog, "deleted_newest");
    return is_good;
}

// --- retention -----------------------------------------------------------------------------------

// The catalog says only that the newest good chain was good when it was written. It is read again
// before an older one is given up for it.
static bool check_newest_chain(const struct vm_backup *backup, struct series *series,
                               const struct retention_backup *all, struct text *why)
{
    size_t last = series_count(series) - 1;
    while (!retention_is_good(all, last))
        last--;
    bool has_read_last = backup->made == series_at(series, last) && backup->job->settings.verify;
    for (size_t i = retention_chain_start(all, last); i < last + !has_read_last; i++) {
        TEXT(problem, SERIES_WHY_BYTES);
        if (!check_not_stopped(backup, why))
            return false;
        if (series_verify(series, i, false, &problem))
            continue;
        text_fail(why, CODE_BACKUP, "the newest backup %s, so none was deleted: %s",
                  i < last ? "depends on a damaged one" : "is damaged", problem.bytes);
        return false;
    }
    return true;
}

static bool expire(struct vm_backup *backup, struct series *series, struct text *why)
{
    if (backup->repository->place.append_only)
        return true;
    CLEANUP_FREE struct retention_backup *all = summarize_wanted(series);
    size_t count = series_count(series);
    const struct retention_policy policy = backup_job_policy(backup->job);
    const struct clock_facts *clocks =
        host_clocks_read(backup->clocks, backup->job->record.folder.path);
    retention_apply(all, count, &policy, clocks);
    size_t expired = deletion_spare(&backup->job->settings, all, count, clocks);
    layout_string_set(&backup->result->retention_hold,
                      retention_find_hold(all, count, &policy, clocks));
    if (expired > 0 && (has_chains(series) || backup->made == NULL) &&
        !check_newest_chain(backup, series, all, why))
        return false;
    for (size_t i = count; i-- > 0;)
        series_discard(series, i, all[i].is_expired);
    backup->deleted_count += expired;
    return true;
}

// --- whose series it is (rule 108) ---------------------------------------------------------------

// The job's state says so, or the VM has its snapshot. Of release 0.3.0 the state has only times.
static bool knows_newest(const struct vm_backup *backup, const struct series *series)
{
    const struct job_series *own = backup_job_find_series(backup->job, backup->vm->id.text);
    struct json_object *newest = series_newest(series);
    uint64_t time = json_number(newest, "time"), success = backup->result->success;
    TEXT(base, JOB_SNAPSHOT_BYTES);
    find_base(backup, series, &base);
    if (base.length > 0)
        return true;
    if (own == NULL)
        return time <= success || time < backup->job->state.success;
    return strcmp(own->newest, json_text(newest, "id")) == 0 ||
           strcmp(own->newest, json_text_or(series->catalog, "deleted_newest", "none")) == 0 ||
           (json_string(newest, "node") == NULL && time == success);
}

static bool is_own(const struct vm_backup *backup, const struct series *series)
{
    const char *id = json_string(series->catalog, "vm_id");
    if (id != NULL && strcmp(id, backup->vm->id.text) != 0)
        return false;
    return series_count(series) == 0 ||
           ((id != NULL ||
             selection_is_meant(backup->vm, json_text(series->catalog, "directory"))) &&
            knows_newest(backup, series));
}

// The first look keeps it from locking what is another cluster's.
static bool find_series(const struct vm_backup *backup, struct series *series, uint64_t *number,
                        struct text *why)
{
    for (; *number <= SERIES_NUMBER_MAX; ++*number) {
        TEXT(name, NAME_MAX + 1);
        backup_job_name_series(backup->job, backup->vm->id.first, *number, &name);
        if (!series_open(series, backup->repository, name.bytes, true, why))
            return false;
        if (!is_own(backup, series))
            continue;
        if (!series_lock(series, true, why))
            return false;
        if (is_own(backup, series))
            return true;
    }
    text_fail(why, CODE_BACKUP,
              "other clusters have %d series of this job and VM; create the job again",
              SERIES_NUMBER_MAX);
    return false;
}

// The state is saved before the snapshot.
static void note_series(const struct vm_backup *backup, const struct series *series,
                        uint64_t number)
{
    struct backup_job *job = backup->job;
    struct job_series *own = backup_job_find_series(job, backup->vm->id.text);
    if (own == NULL)
        own = layout_list_add(&job->state.series, &job_series_layout);
    text_copy(own->vm_id, sizeof(own->vm_id), backup->vm->id.text);
    text_copy(own->place, sizeof(own->place), job->settings.place);
    text_copy(
        own->newest, sizeof(own->newest),
        json_text_or(series->catalog, "deleted_newest", json_text(series_newest(series), "id")));
    own->number = number;
}

// --- all steps -----------------------------------------------------------------------------------

static bool open_series(struct vm_backup *backup, struct series *series, struct text *why)
{
    const struct job_series *own = backup_job_find_series(backup->job, backup->vm->id.text);
    uint64_t expected = own != NULL ? own->number : 1, number = expected;
    if (!find_series(backup, series, &number, why))
        return false;
    backup->lost_count += own != NULL && number == expected && *own->newest != '\0' &&
                          series_count(series) == 0 &&
                          json_string(series->catalog, "deleted_newest") == NULL;
    backup->has_found_strangers |= number != expected;
    note_series(backup, series, number);
    describe_vm(backup, series->catalog);
    series_check(series);
    backup->lost_count += series->damaged_count;
    backup->found_count += series->found_count;
    return true;
}

bool vm_backup_prune(struct vm_backup *backup, struct text *why)
{
    SERIES(series);
    if (!open_series(backup, &series, why))
        return false;
    size_t known_count = series.damaged_count;
    bool is_done = expire(backup, &series, why);
    backup->lost_count += series.damaged_count - known_count;
    return series_clean(&series, is_done ? why : backup->leftover) && is_done;
}

// A restore may have found damage while the backup was made.
static bool check_still_good(struct series *series, struct text *why)
{
    series_check(series);
    CLEANUP_FREE struct retention_backup *all = series_summarize(series);
    if (retention_is_good(all, series_count(series) - 1) &&
        (has_chains(series) || !json_flag(series->catalog, "doubted")))
        return true;
    text_fail(why, CODE_BACKUP,
              "the new backup may depend on one that was found damaged meanwhile");
    return false;
}

// A failure here must not fail the run. That would be repeated every few minutes.
static void clean_up(const struct vm_backup *backup, struct series *series)
{
    TEXT(kept, JOB_SNAPSHOT_BYTES);
    TEXT(ignored, 1); // a VM that is not found keeps its snapshots until a later run
    bool is_clean = series_clean(series, backup->leftover);
    if (!selection_locate(backup->vm, &ignored))
        return;
    find_base(backup, series, &kept);
    job_snapshots_drop(&backup->job->settings, backup->vm, kept.bytes,
                       is_clean ? backup->leftover : &ignored);
}

static bool attempt(struct vm_backup *backup, struct text *why)
{
    SERIES(series);
    selection_describe(backup->vm, backup->result);
    if (!open_series(backup, &series, why))
        return false;
    bool is_done = add_backup(backup, &series, why) && check_still_good(&series, why) &&
                   expire(backup, &series, why);
    clean_up(backup, &series);
    return is_done;
}

// A command fails if its VM is renamed or moved while it reads. restic fails once
// after a repair has taken data of the parent out.
bool vm_backup_make(struct vm_backup *backup, struct text *why)
{
    if (!selection_locate(backup->vm, why))
        return false;
    if (attempt(backup, why))
        return true;
    bool has_moved = strcmp(backup->result->directory, backup->vm->directory) != 0;
    bool has_restic_failed =
        backup->repository->type == &restic_repository && why->code == CODE_PROGRAM_FAILED;
    if (backup->made != NULL || backup->stop->has_come || !(has_moved || has_restic_failed))
        return false;
    text_init(why, why->bytes, why->capacity);
    return attempt(backup, why);
}

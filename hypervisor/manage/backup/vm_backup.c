// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/vm_backup.h"

#include <fcntl.h>
#include <string.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/manage/places/place.h"
#include "hypervisor/manage/plan/child.h"
#include "hypervisor/vm/machine_files.h"

enum { ID_BYTES = 32, SNAPSHOT_BYTES = 64, SERIES_NUMBER_MAX = 100 };

// --- snapshots -----------------------------------------------------------------------------------

// The job's random ID keeps a snapshot that a user has named from being taken for the job's.
static void name_snapshot(const struct job_settings *settings, const char *backup,
                          struct text *name)
{
    text_add(name, "backup-%.8s-%s", settings->id, backup);
}

static void open_snapshots(const struct candidate *vm, struct json_folder *folder)
{
    struct text path;
    text_init(&path, folder->path, sizeof(folder->path));
    text_add(&path, "%s/" MACHINE_SNAPSHOTS, vm->directory);
    folder->descriptor = path_named_open(folder->path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, 0);
}

// As a backup names it. Adds nothing if there is no such snapshot.
static void identify_snapshot(const struct candidate *vm, const char *name, struct text *identity)
{
    struct persistent_id found;
    JSON_FOLDER(snapshots);
    open_snapshots(vm, &snapshots);
    CLEANUP_CLOSE int snapshot =
        snapshots.descriptor < 0
            ? -1
            : path_beneath_open(snapshots.descriptor, name, O_PATH | O_DIRECTORY, 0);
    if (snapshot < 0 || persistent_id_read(snapshot, &found) != 0)
        return;
    text_add(identity, "%s %s", name, found.first);
}

bool vm_backup_drop_snapshots(const struct job_settings *settings, const struct candidate *vm,
                              const char *kept, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    JSON_FOLDER(snapshots);
    TEXT(prefix, SNAPSHOT_BYTES);
    name_snapshot(settings, "", &prefix);
    open_snapshots(vm, &snapshots);
    bool is_done = snapshots.descriptor < 0 || json_folder_list(&snapshots, &names, why);
    for (size_t i = 0; i < names.count; i++) {
        const char *name = names.each[i];
        TEXT(ignored, 1);
        if (strncmp(name, prefix.bytes, prefix.length) == 0 &&
            (kept == NULL || strcmp(name, kept) != 0))
            is_done &= plan_child_run(
                CHILD_ARGUMENTS("lunvm", "snapshot", "delete", "--", vm->id.text, name),
                is_done ? why : &ignored);
    }
    return is_done;
}

// If this host dies meanwhile, the next run thaws the guest that "freezing" names. A freeze that
// has ended early still gives a snapshot, which is crash-consistent.
static bool take_snapshot(const struct vm_backup *backup, const char *name,
                          bool *is_crash_consistent, struct text *why)
{
    struct plan_child child;
    TEXT(problem, SERIES_WHY_BYTES);
    layout_string_set(&backup->job->state.freezing, backup->result->directory);
    bool is_noted = backup_job_save_state(backup->job, why);
    layout_string_set(&backup->job->state.freezing, NULL);
    if (!is_noted)
        return false;
    plan_child_begin(
        &child,
        CHILD_ARGUMENTS("lunvm", "snapshot", "create", "--json", "--", backup->vm->id.text, name),
        CHILD_CAPTURED);
    child_wait(&child.process, CHILD_NO_LIMIT);
    CLEANUP_JSON struct json_object *outcome = child_read_json(child.process.output);
    struct json_object *errors = json_object_object_get(outcome, "errors");
    size_t count =
        json_object_is_type(errors, json_type_array) ? json_object_array_length(errors) : 0;
    int code = json_object_get_int(json_object_object_get(outcome, "code"));
    *is_crash_consistent = json_flag(outcome, "crash_consistent");
    if (plan_child_end(&child, &problem) == 0 || code == CODE_THAW)
        return backup_job_save_state(backup->job, why);
    if (count > 0 && code != CODE_NONE)
        text_fail(why, code, "%s",
                  json_object_get_string(json_object_array_get_idx(errors, count - 1)));
    else
        text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

// --- the backup ----------------------------------------------------------------------------------

// Adds the name of the newest backup's snapshot, if the VM still has that.
static void find_base(const struct vm_backup *backup, const struct series *series,
                      struct text *base)
{
    size_t count = series_count(series);
    struct json_object *newest = count > 0 ? series_at(series, count - 1) : NULL;
    TEXT(name, SNAPSHOT_BYTES);
    TEXT(identity, SNAPSHOT_BYTES + FILE_IDENTITY_TEXT_BYTES);
    name_snapshot(&backup->job->settings, json_text(newest, "id"), &name);
    if (newest != NULL)
        identify_snapshot(backup->vm, name.bytes, &identity);
    if (identity.length > 0 && strcmp(identity.bytes, json_text(newest, "snapshot")) == 0)
        text_add(base, "%s", name.bytes);
}

static bool can_extend(const struct vm_backup *backup, const struct series *series)
{
    CLEANUP_FREE struct retention_backup *all = series_summarize(series);
    size_t count = series_count(series);
    return !backup->wants_full && count > 0 && retention_is_good(all, count - 1) &&
           count - retention_chain_start(all, count - 1) < backup->job->settings.full_every;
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

// `base` is empty for a full backup.
static bool write_file(const struct vm_backup *backup, const struct series *series, const char *id,
                       const char *snapshot, const char *base, struct text *why)
{
    TEXT(output, PATH_MAX + 16);
    TEXT(since, SNAPSHOT_BYTES + 16);
    text_add(&output, "--output=");
    series_add_path(series, id, &output);
    text_add(&since, "--since=%s", base);
    return plan_child_run(CHILD_ARGUMENTS("lunvm", "backup", backup->vm->id.text, snapshot,
                                          output.bytes, *base != '\0' ? since.bytes : NULL),
                          why);
}

static bool add_backup(struct vm_backup *backup, struct series *series, const char *base,
                       struct text *why)
{
    const struct job_settings *settings = &backup->job->settings;
    uint64_t now = clock_now_s(CLOCK_REALTIME);
    size_t index = series_count(series);
    bool is_crash_consistent = true;
    TEXT(id, ID_BYTES);
    TEXT(snapshot, SNAPSHOT_BYTES);
    choose_id(now, &id);
    name_snapshot(settings, id.bytes, &snapshot);
    if (!series_announce(series, id.bytes, why) ||
        !take_snapshot(backup, snapshot.bytes, &is_crash_consistent, why) ||
        !check_not_stopped(backup, why) ||
        !write_file(backup, series, id.bytes, snapshot.bytes, base, why) ||
        !series_append(series, id.bytes, why))
        return false;
    json_add_number(series_at(series, index), "time", now);
    json_add_text(series_at(series, index), "node", backup->job->state.node);
    json_add_flag(series_at(series, index), "crash_consistent", is_crash_consistent);
    if ((settings->verify && !series_verify(series, index, why)) || !series_save(series, why)) {
        series_discard(series, index, 1);
        return false;
    }
    backup->made = json_object_get(series_at(series, index));
    text_copy(backup_job_find_series(backup->job, backup->vm->id.text)->newest, BACKUP_ID_BYTES,
              id.bytes);
    return true;
}

// --- retention -----------------------------------------------------------------------------------

// The catalog says only that the newest chain was good when it was written. It is read again
// before an older one is given up for it.
static bool expire(const struct vm_backup *backup, struct series *series, struct text *why)
{
    const struct job_settings *settings = &backup->job->settings;
    CLEANUP_FREE struct retention_backup *all = series_summarize(series);
    size_t count = series_count(series);
    size_t expired = retention_count_expired(all, count, settings->keep);
    size_t end = settings->verify ? count - 1 : count; // add_backup has read that one
    for (size_t i = retention_chain_start(all, count - 1); expired > 0 && i < end; i++) {
        TEXT(problem, SERIES_WHY_BYTES);
        if (!check_not_stopped(backup, why))
            return false;
        if (series_verify(series, i, &problem))
            continue;
        text_fail(why, CODE_BACKUP, "the new backup %s, so none was deleted: %s",
                  i + 1 < count ? "depends on a damaged one" : "is damaged", problem.bytes);
        return false;
    }
    series_discard(series, 0, expired);
    return true;
}

// --- whose series it is (rule 108) ---------------------------------------------------------------

// The job's state says so, or the VM has its snapshot. Of release 0.3.0 the state has only times.
static bool knows_newest(const struct vm_backup *backup, const struct series *series)
{
    const struct job_series *own = backup_job_find_series(backup->job, backup->vm->id.text);
    struct json_object *newest = series_at(series, series_count(series) - 1);
    uint64_t time = json_number(newest, "time"), success = backup->result->success;
    TEXT(base, SNAPSHOT_BYTES);
    find_base(backup, series, &base);
    if (base.length > 0)
        return true;
    if (own == NULL)
        return time <= success || time < backup->job->state.success;
    return strcmp(own->newest, json_text(newest, "id")) == 0 ||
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
        if (!series_open(series, backup->place, name.bytes, true, why))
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
    size_t count = series_count(series);
    if (own == NULL)
        own = layout_list_add(&job->state.series, &job_series_layout);
    text_copy(own->vm_id, sizeof(own->vm_id), backup->vm->id.text);
    text_copy(own->place, sizeof(own->place), job->settings.place);
    text_copy(own->newest, sizeof(own->newest),
              count > 0 ? json_text(series_at(series, count - 1), "id") : "");
    own->number = number;
}

// --- all steps -----------------------------------------------------------------------------------

static bool open_series(struct vm_backup *backup, struct series *series, struct text *why)
{
    const struct job_series *own = backup_job_find_series(backup->job, backup->vm->id.text);
    uint64_t expected = own != NULL ? own->number : 1, number = expected;
    TEXT(ignored, 1);
    if (!find_series(backup, series, &number, why))
        return false;
    backup->has_found_strangers |= number != expected;
    note_series(backup, series, number);
    json_add_text(series->catalog, "job", backup->job->record.name);
    json_add_text(series->catalog, "vm", basename(backup->vm->directory));
    json_add_text(series->catalog, "vm_id", backup->vm->id.text);
    json_add_text(series->catalog, "directory", backup->vm->directory);
    backup->lost_count += series_check_sizes(series);
    series_clean(series, &ignored); // the clean-up after the backup tries again
    return true;
}

// A failure here must not fail the run. That would be repeated every few minutes, and its backups
// would soon displace all older ones.
static void clean_up(const struct vm_backup *backup, struct series *series)
{
    TEXT(kept, SNAPSHOT_BYTES);
    TEXT(ignored, 1);
    bool is_clean = series_clean(series, backup->leftover);
    if (!selection_locate(backup->vm, &ignored))
        return;
    find_base(backup, series, &kept);
    vm_backup_drop_snapshots(&backup->job->settings, backup->vm, kept.bytes,
                             is_clean ? backup->leftover : &ignored);
}

static bool attempt(struct vm_backup *backup, struct text *why)
{
    SERIES(series);
    TEXT(base, SNAPSHOT_BYTES);
    selection_describe(backup->vm, backup->result);
    if (!open_series(backup, &series, why))
        return false;
    if (can_extend(backup, &series))
        find_base(backup, &series, &base);
    bool is_done = add_backup(backup, &series, base.bytes, why) && expire(backup, &series, why);
    clean_up(backup, &series);
    return is_done;
}

// A command fails if its VM is renamed or moved while it reads.
bool vm_backup_make(struct vm_backup *backup, struct text *why)
{
    if (!selection_locate(backup->vm, why))
        return false;
    if (attempt(backup, why))
        return true;
    if (backup->made != NULL || backup->stop->has_come ||
        strcmp(backup->result->directory, backup->vm->directory) == 0)
        return false;
    text_init(why, why->bytes, why->capacity);
    return attempt(backup, why);
}

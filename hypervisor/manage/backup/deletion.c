// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/deletion.h"

#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/promises/host_clocks.h"
#include "hypervisor/errors/codes.h"

bool deletion_is_marked(struct json_object *backup)
{
    return json_number(backup, "deleted") != 0 || json_flag(backup, "discarded");
}

static struct countdown begin_grace(const char *volume)
{
    struct host_clocks asked = {.asked_ms = 0};
    struct countdown grace = {.left_s = DELETION_GRACE_S};
    countdown_advance(&grace, host_clocks_read(&asked, volume));
    return grace;
}

static struct countdown read_grace(struct json_object *backup)
{
    struct json_object *stored = json_object_object_get(backup, "grace");
    return (struct countdown){.left_s =
                                  DELETION_GRACE_S - MIN(json_number(stored, "passed_seconds"),
                                                         (uint64_t)DELETION_GRACE_S),
                              .seen = json_number(stored, "seen")};
}

static void write_grace(struct json_object *backup, struct countdown grace)
{
    struct json_object *stored = json_add_object(backup, "grace");
    json_add_number(stored, "passed_seconds", DELETION_GRACE_S - grace.left_s);
    json_add_number(stored, "seen", grace.seen);
}

uint64_t deletion_due_time(struct json_object *backup)
{
    uint64_t deleted = json_number(backup, "deleted");
    const struct countdown grace = read_grace(backup);
    return deleted != 0 ? (grace.seen ?: deleted) + grace.left_s : 0;
}

bool deletion_mark(struct series *series, size_t first, size_t count, struct text *why)
{
    const struct countdown grace = begin_grace(series->repository->place.volume);
    for (size_t i = first; i < first + count; i++) {
        if (deletion_is_marked(series_at(series, i)))
            continue;
        json_add_number(series_at(series, i), "deleted", clock_now_s(CLOCK_REALTIME));
        write_grace(series_at(series, i), grace);
    }
    return series_save(series, why);
}

// --- removing ------------------------------------------------------------------------------------

// The job knows its series by the newest backup (rule 108).
static void discard(struct series *series, size_t first, size_t count)
{
    if (count > 0 && first + count == series_count(series) &&
        json_string(series->catalog, "deleted_newest") == NULL)
        json_add_text(series->catalog, "deleted_newest", json_text(series_newest(series), "id"));
    series_discard(series, first, count);
}

static bool clean(struct series *series, struct text *why)
{
    return (series_count(series) > 0 ? series_clean : series_delete)(series, why);
}

bool deletion_remove(struct series *series, size_t first, size_t count, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    TEXT(later, SERIES_WHY_BYTES);
    for (size_t i = first; i < first + count; i++)
        paths_add(&ids, json_text(series_at(series, i), "id"));
    discard(series, first, count);
    if (clean(series, why))
        return true;
    if (!series_reclaim(series, &ids, &later) || !series_save(series, &later))
        text_add(why, "; the job will try to delete them again: %s", later.bytes);
    return false;
}

// Returns whether the catalog must be saved.
static bool advance(struct series *series, const struct clock_facts *clocks)
{
    bool has_news = false;
    for (size_t i = 0; clocks != NULL && i < series_count(series); i++) {
        struct json_object *backup = series_at(series, i);
        struct countdown grace = read_grace(backup);
        if (json_number(backup, "deleted") == 0)
            continue;
        has_news |= countdown_advance(&grace, clocks);
        write_grace(backup, grace);
    }
    return has_news;
}

static bool is_due(struct json_object *backup, const struct clock_facts *clocks)
{
    return json_number(backup, "deleted") != 0 &&
           (clocks == NULL || read_grace(backup).left_s == 0);
}

// An increment has been marked no later than its base, but a clock may say otherwise.
static size_t discard_due(struct series *series, const struct clock_facts *clocks)
{
    size_t count = 0;
    for (size_t i = series_count(series); i-- > 0;) {
        struct json_object *next = series_at(series, i + 1);
        if (!is_due(series_at(series, i), clocks) || (next != NULL && !json_flag(next, "full")))
            continue;
        discard(series, i, 1);
        count++;
    }
    return count;
}

static bool complete_series(struct repository *repository, const char *id,
                            const struct clock_facts *clocks, size_t *count, struct text *why)
{
    SERIES(series);
    TEXT(problem, SERIES_WHY_BYTES);
    if (!series_open(&series, repository, id, false, why))
        return false;
    if (!advance(&series, clocks) && discard_due(&series, clocks) == 0)
        return true;
    if (!series_lock(&series, false, &problem)) {
        if (problem.code != CODE_BUSY)
            text_fail(why, problem.code, "%s", problem.bytes);
        return problem.code == CODE_BUSY;
    }
    advance(&series, clocks);
    size_t discarded = discard_due(&series, clocks);
    *count += discarded;
    return discarded > 0 ? clean(&series, why) : series_save(&series, why);
}

bool deletion_complete(struct repository *repository, const struct clock_facts *clocks,
                       size_t *count, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    TEXT(later, 1);
    if (repository->place.append_only)
        return true;
    bool is_done = series_list(repository, &ids, why);
    for (size_t i = 0; i < ids.count; i++)
        is_done &= complete_series(repository, ids.each[i], clocks, count, is_done ? why : &later);
    return is_done;
}

// --- undoing -------------------------------------------------------------------------------------

bool deletion_undo(struct series *series, const char *backup, size_t *count, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    if (!series_reveal(series, why))
        return false;
    size_t first = 0, end = series_count(series);
    if (backup != NULL) {
        end = series_index_of(series, backup);
        if (end == series_count(series)) {
            text_fail(why, CODE_NO_BACKUP, "backup %s has just been removed", backup);
            return false;
        }
        first = series_chain_start(series, end);
        end = series_chain_end(series, end);
    }
    for (size_t i = first; i < end; i++) {
        if (deletion_is_marked(series_at(series, i)))
            paths_add(&ids, json_text(series_at(series, i), "id"));
    }
    *count = ids.count;
    if (!series_reclaim(series, &ids, why))
        return false;
    for (size_t i = 0; i < series_count(series); i++) {
        if (paths_have(&ids, json_text(series_at(series, i), "id")))
            json_object_object_del(series_at(series, i), "deleted");
    }
    return series_save(series, why);
}

// --- by a lower retention ------------------------------------------------------------------------

static struct former_retention *former_at(const struct job_settings *settings, size_t index)
{
    return (struct former_retention *)settings->former.items + index;
}

// A longer interval reaches further back, but thins out what the shorter one has left.
bool deletion_note_retention(struct backup_job *job, const struct retention_policy *before)
{
    const struct retention_policy after = backup_job_policy(job);
    struct job_settings *settings = &job->settings;
    bool is_lower =
        after.last < before->last || after.rhythm.interval_s != before->rhythm.interval_s;
    for (enum retention_period period = RETENTION_DAY; period < RETENTION_PERIODS; period++)
        is_lower |= after.periods[period] < before->periods[period];
    if (!is_lower)
        return false;
    TEXT(ignored, 1); // a job whose state cannot be read may have backups
    if (backup_job_load_state(job, &ignored) && job->state.attempt == 0 &&
        job->state.series.count == 0)
        return false;
    for (size_t i = settings->former.count; i-- > 0;) {
        if (memcmp(&former_at(settings, i)->policy, before, sizeof(*before)) == 0)
            layout_list_remove(&settings->former, &former_retention_layout, i);
    }
    struct former_retention *added = layout_list_add(&settings->former, &former_retention_layout);
    added->policy = *before;
    added->grace = begin_grace(job->record.folder.path);
    return true;
}

void deletion_announce_retention(const struct backup_job *job, struct text *said)
{
    TEXT(detail, EVENT_MESSAGE_BYTES);
    text_add(&detail, "its former retention applies for %d more days, in which you can set it back",
             DELETION_GRACE_DAYS);
    text_add(said, "%s: %s", job->record.name, detail.bytes);
    backup_job_post(job, EVENT_WARNING, "backup.deleted", "may keep fewer backups now; ",
                    detail.bytes);
}

// The former retentions of the present job keep running.
struct json_object *deletion_guard_restore(struct backup_job *job, const char *name,
                                           struct json_object *saved, bool *is_lower)
{
    struct job_settings restored = {.stored = NULL};
    TEXT(ignored, 1); // a job that is missing or damaged has no retention to compare with
    *is_lower = false;
    if (!record_load(&job->record, &backup_job_records, name, &ignored) ||
        !backup_job_decode(job, &ignored) ||
        strcmp(json_text(saved, "id"), job->settings.id) != 0 ||
        !layout_read(&job_settings_layout, saved, &restored, &ignored)) {
        layout_release(&job_settings_layout, &restored);
        return NULL;
    }
    const struct retention_policy before = backup_job_policy(job);
    struct job_settings present = job->settings;
    job->settings = restored;
    job->settings.former = present.former;
    present.former = restored.former;
    layout_release(&job_settings_layout, &present);
    *is_lower = deletion_note_retention(job, &before);
    return job->settings.former.count > 0 ? layout_write(&job_settings_layout, &job->settings)
                                          : NULL;
}

size_t deletion_spare(const struct job_settings *settings, struct retention_backup *backups,
                      size_t count, const struct clock_facts *clocks)
{
    CLEANUP_FREE struct retention_backup *other = memory_new((count + 1) * sizeof(*other));
    size_t expired = 0;
    memcpy(other, backups, count * sizeof(*other));
    for (size_t i = 0; i < settings->former.count; i++) {
        const struct former_retention *former = former_at(settings, i);
        if (former->policy.rhythm.interval_s == 0)
            continue;
        retention_apply(other, count, &former->policy, clocks);
        for (size_t j = 0; j < count; j++)
            backups[j].is_expired &= other[j].is_expired;
    }
    for (size_t i = 0; i < count; i++)
        expired += backups[i].is_expired;
    return expired;
}

// Returns whether the settings must be stored.
static bool advance_former(struct backup_job *job, bool ends)
{
    struct host_clocks asked = {.asked_ms = 0};
    bool has_news = false;
    for (size_t i = job->settings.former.count; i-- > 0;) {
        struct countdown *grace = &former_at(&job->settings, i)->grace;
        has_news |=
            ends || countdown_advance(grace, host_clocks_read(&asked, job->record.folder.path));
        if (ends || grace->left_s == 0)
            layout_list_remove(&job->settings.former, &former_retention_layout, i);
    }
    return has_news;
}

bool deletion_advance_retention(const char *job_name, bool ends, struct text *why)
{
    BACKUP_JOB(job);
    if (!backup_job_load(&job, job_name, why))
        return false;
    if (!advance_former(&job, ends)) // no change is needed, which a full volume would refuse
        return true;
    record_close(&job.record);
    return record_take(&job.record, &backup_job_records, job_name, false, why) &&
           backup_job_decode(&job, why) &&
           (!advance_former(&job, ends) || backup_job_store(&job, why));
}

// SPDX-License-Identifier: Apache-2.0
// Whether the cluster keeps its promises: snapshots, replicas, backups and alerts.
#include <string.h>

#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/promises/abilities.h"
#include "fs/protocol/promises/promise.h"
#include "hypervisor/manage/alerts/state/outbox.h"
#include "hypervisor/manage/alerts/state/settings.h"
#include "hypervisor/manage/alerts/state/survey.h"
#include "hypervisor/manage/backup/job_list.h"
#include "hypervisor/manage/health/checks.h"
#include "hypervisor/store/store.h"

#define SCHEDULES "schedules of %s"
#define REPLICAS  "replicas of %s"
#define BACKUPS   "backup jobs"
#define ALERTS    "alerts"

enum { SLACK_S = 120, BACKUP_SLACK_S = 900, SENTENCE_BYTES = PATH_MAX + NAME_MAX };

// A copy is between one and two intervals old just before the next one arrives.
static bool is_late(uint64_t since, uint64_t interval_s, uint64_t slack_s, uint64_t now)
{
    return since != 0 && interval_s != 0 && now > since + 2 * interval_s + slack_s;
}

static bool has_state(struct json_object *row, const char *state)
{
    return strcmp(json_text(row, "state"), state) == 0;
}

static void check_attended(struct json_object *report, const char *ability, const char *volume,
                           const char *source)
{
    TEXT(warning, SENTENCE_BYTES);
    if (!promise_is_kept(ability, volume, &warning))
        report_add(report, &(struct condition){.kind = KIND_JOB_UNATTENDED, .source = source}, "%s",
                   warning.bytes);
}

// `what` and `name` say whose they are.
static void judge_hold(struct json_object *report, struct condition about, struct json_object *row,
                       const char *what, const char *name)
{
    about.kind = KIND_RETENTION_HELD;
    about.detail = json_text(row, "retention_hold");
    about.remedy = "Check the hosts' clocks. Once they are right, later runs delete again.";
    if (*about.detail != '\0')
        report_add(report, &about, "old %s %s are not deleted", what, name);
}

// --- snapshots and replicas ----------------------------------------------------------------------

// The directory of a row, which may be a VM's. `source` has the name of its kind.
static struct condition about_directory(struct json_object *row, const struct paths *volumes,
                                        struct text *source)
{
    const char *directory = json_text(row, "directory");
    const char *volume = paths_find_holder(volumes, directory);
    text_add(source, "%s", volume != NULL ? volume : directory);
    return (struct condition){.source = source->bytes,
                              .directory = directory,
                              .vm_id = json_text_or(row, "vm_id", json_text(row, "id"))};
}

void judge_schedules(struct json_object *report, struct json_object *rows,
                     const struct paths *volumes, uint64_t now)
{
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        uint64_t success = json_number(row, "last_success");
        TEXT(source, SENTENCE_BYTES);
        text_add(&source, SCHEDULES, "");
        struct condition about = about_directory(row, volumes, &source);
        about.kind = KIND_SCHEDULE_LATE;
        about.detail = has_state(row, "failed") ? json_text(row, "message") : NULL;
        if (has_state(row, "failed") || has_state(row, "overdue") ||
            is_late(success != 0 ? success : json_number(row, "due"),
                    json_number(row, "interval_seconds"), SLACK_S, now))
            report_add(report, &about,
                       "the schedule %s of %s takes no snapshots; see `lunfs schedule list`",
                       json_text(row, "name"), about.directory);
        judge_hold(report, about, row, "snapshots of", about.directory);
    }
}

static bool is_sent(struct json_object *row)
{
    return strcmp(json_text(row, "role"), "primary") == 0 && *json_text(row, "target") != '\0';
}

// A promoted directory without a job has no copy that could age, nor has one on a copy of a volume.
void judge_replicas(struct json_object *report, struct json_object *rows,
                    const struct paths *volumes, uint64_t now)
{
    struct json_object *replicas = json_add_array(report, "replicas");
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        const char *role = json_text(row, "role");
        uint64_t made = json_number(row, "state_time");
        TEXT(source, SENTENCE_BYTES);
        if (strcmp(role, "copy") == 0 ||
            (strcmp(role, "replica") != 0 && *json_text(row, "target") == '\0'))
            continue;
        text_add(&source, REPLICAS, "");
        struct condition about = about_directory(row, volumes, &source);
        about.kind = KIND_REPLICA_LATE;
        if (is_late(made != 0 ? made : json_number(row, "added_time"),
                    json_number(row, "interval_seconds"), SLACK_S, now))
            report_add(
                report, &about,
                "the replica of %s is older than two intervals; see `lunfs replicate status`",
                about.directory);
        judge_hold(report, about, row, "states of the replica", about.directory);
        if (!is_sent(row))
            continue;
        about.kind = KIND_REPLICA_UNCONFIRMED;
        if (json_flag(row, "unconfirmed"))
            report_add(report, &about,
                       "%s may have failed over, and cannot start until the other site denies "
                       "that; see `lunfs replicate check`",
                       about.directory);
        about.kind = KIND_REPLICA_FAILED;
        about.detail = json_text(row, "error");
        if (*about.detail != '\0')
            report_add(report, &about, "the last transfer of the replica of %s has failed",
                       about.directory);
        struct json_object *replica = json_append_object(replicas);
        json_add_text(replica, "directory", about.directory);
        json_add_number(replica, "time", made);
    }
}

// The work of a volume needs a host that has this volume.
static void check_volumes(struct json_object *report, struct json_object *rows,
                          const struct paths *volumes, const char *ability)
{
    for (size_t i = 0; i < volumes->count; i++) {
        const char *source = strcmp(ability, ABILITY_SCHEDULES) == 0
                                 ? report_add_source(report, SCHEDULES, volumes->each[i])
                                 : report_add_source(report, REPLICAS, volumes->each[i]);
        bool has_work = false;
        for (size_t j = 0; j < json_length(rows); j++)
            has_work |= path_is_within(json_text(json_at(rows, j), "directory"), volumes->each[i]);
        if (has_work)
            check_attended(report, ability, volumes->each[i], source);
    }
}

void check_schedules(struct json_object *report, const char *host)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    CLEANUP_JSON struct json_object *rows = facts_ask(
        report, host, "the schedules", CHILD_ARGUMENTS("lunfs", "schedule", "list", "--json"));
    if (rows == NULL)
        return;
    mount_type_list_volumes(&volumes);
    judge_schedules(report, rows, &volumes, clock_now_s(CLOCK_REALTIME));
    check_volumes(report, rows, &volumes, ABILITY_SCHEDULES);
}

void check_replicas(struct json_object *report, const char *host)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    CLEANUP_JSON struct json_object *rows = facts_ask(
        report, host, "the replicas", CHILD_ARGUMENTS("lunfs", "replicate", "list", "--json"));
    if (rows == NULL)
        return;
    mount_type_list_volumes(&volumes);
    judge_replicas(report, rows, &volumes, clock_now_s(CLOCK_REALTIME));
    check_volumes(report, json_object_object_get(report, "replicas"), &volumes,
                  ABILITY_REPLICATION);
}

// --- backups -------------------------------------------------------------------------------------

static void judge_backup(struct json_object *report, struct json_object *job,
                         struct json_object *member, bool is_troubled, uint64_t now)
{
    const char *name = json_text(job, "name"), *error = json_text(member, "error");
    uint64_t success = json_number(member, "last_success");
    bool is_missing = json_flag(member, "missing"); // another VM may have its directory now
    struct condition about = {.kind = *error != '\0' ? KIND_VM_BACKUP_FAILED : KIND_VM_BACKUP_LATE,
                              .source = BACKUPS,
                              .directory = json_text(member, "directory"),
                              .vm_id = json_text(member, "id"),
                              .is_of_vm = true,
                              .detail = error};
    if (is_missing)
        return; // its job fails, and says so
    if (success != 0 && json_object_object_get(member, "good_backups") != NULL &&
        json_number(member, "good_backups") == 0) {
        struct condition gone = about;
        gone.kind = KIND_VM_BACKUPS_GONE;
        report_add(report, &gone, "the place %s has no good backup of %s by the job %s any more",
                   json_text(job, "place"), about.directory, name);
        success = 0;
    }
    if (*error != '\0')
        report_add(report, &about, "the last backup of %s by the job %s has failed",
                   about.directory, name);
    else if (success == 0 && is_troubled)
        report_add(report, &about, "%s has no backup by the job %s", about.directory, name);
    else if (is_late(success, json_number(job, "interval_seconds"), BACKUP_SLACK_S, now))
        report_add(report, &about, "the backup of %s by the job %s is older than two intervals",
                   about.directory, name);
    struct json_object *backup = json_append_object(json_object_object_get(report, "backups"));
    json_add_text(backup, "directory", about.directory);
    json_add_text(backup, "vm_id", json_string(member, "id"));
    json_add_text(backup, "job", name);
    json_add_number(backup, "time", success);
}

// A job that is tried again, or that no host runs any more, still has the error of its last run.
void judge_backups(struct json_object *report, struct json_object *jobs, uint64_t now)
{
    json_add_array(report, "backups");
    report_add_source(report, BACKUPS);
    for (size_t i = 0; i < json_length(jobs); i++) {
        struct json_object *job = json_at(jobs, i);
        const char *name = json_text(job, "name"), *error = json_text(job, "error");
        if (!json_flag(job, "enabled"))
            continue;
        if (*error != '\0')
            report_add(
                report,
                &(struct condition){.kind = KIND_BACKUP_FAILED, .source = BACKUPS, .detail = error},
                "the backup job %s has failed", name);
        else if (json_string(job, "settings_error") != NULL)
            report_add(report,
                       &(struct condition){.kind = KIND_SETTINGS_BACKUP_FAILED,
                                           .source = BACKUPS,
                                           .detail = json_text(job, "settings_error")},
                       "the backup job %s has not stored the cluster's settings", name);
        judge_hold(report, (struct condition){.source = BACKUPS}, job, "backups of the job", name);
        if (has_state(job, "overdue"))
            report_add(report, &(struct condition){.kind = KIND_BACKUP_OVERDUE, .source = BACKUPS},
                       "the backup job %s is overdue: no host has run it", name);
        for (unsigned j = 0; j < json_count(job, "vms"); j++)
            judge_backup(report, job, json_element(job, "vms", j),
                         *error != '\0' || has_state(job, "overdue"), now);
    }
}

void check_backups(struct json_object *report, const char *host)
{
    TEXT(why, STORE_WHY_BYTES);
    CLEANUP_JSON struct json_object *jobs = backup_jobs_describe(NULL, &why);
    bool has_work = false;
    if (jobs == NULL) {
        report_add_unchecked(report, host, "the backups", why.bytes);
        return;
    }
    json_object_object_add(report, "backup_list", json_object_get(jobs));
    judge_backups(report, jobs, clock_now_s(CLOCK_REALTIME));
    check_marks(report, host, jobs);
    for (size_t i = 0; i < json_length(jobs); i++)
        has_work |= json_flag(json_at(jobs, i), "enabled");
    if (has_work)
        check_attended(report, ABILITY_BACKUPS, NULL, BACKUPS);
}

// --- alerts and settings -------------------------------------------------------------------------

void check_alerts(struct json_object *report, const char *host)
{
    static struct survey survey;
    TEXT(why, STORE_WHY_BYTES);
    CLEANUP_JSON struct json_object *settings = settings_read(&why);
    if (settings == NULL) {
        report_add_unchecked(report, host, "the delivery of alerts", why.bytes);
        return;
    }
    struct condition about = {.kind = KIND_ALERTS_UNDELIVERED,
                              .source = report_add_source(report, ALERTS)};
    if (json_count(settings, "destinations") == 0)
        return;
    CLEANUP_JSON struct json_object *ledger = outbox_read_ledger(settings);
    survey_init(&survey);
    if (survey_find_sender(&survey, settings) == NODES_MAX)
        report_add(report, &about,
                   "no host sends alerts; run `systemctl enable --now lunvm-listen` on each");
    survey_deinit(&survey);
    for (unsigned i = 0; i < json_count(settings, "destinations"); i++) {
        struct json_object *destination = json_element(settings, "destinations", i);
        about.detail = outbox_error(ledger_outbox(ledger, destination));
        if (about.detail != NULL)
            report_add(report, &about, "alerts do not reach %s; see `lunvm alert list`",
                       json_text(destination, "name"));
    }
}

void check_store(struct json_object *report, const char *host)
{
    TEXT(sentence, STORE_WHY_BYTES);
    enum store_state state = store_condition(&sentence);
    bool is_error = state == STORE_OUT_OF_REACH || state == STORE_UNADOPTED;
    const struct condition about = {.kind = is_error ? KIND_STORE_UNAVAILABLE : KIND_STORE_DOUBTFUL,
                                    .source = report_add_source(report, "store on %s", host),
                                    .host = host};
    if (state != STORE_READY && state != STORE_NO_VOLUME)
        report_add(report, &about, "%s", sentence.bytes);
}

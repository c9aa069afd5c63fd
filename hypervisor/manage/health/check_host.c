// SPDX-License-Identifier: Apache-2.0
// What only a host itself can see: its mounts, its supervisors and its set-up.
#include <limits.h>
#include <string.h>
#include <sys/param.h>

#include "base/host/child.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/manage/health/checks.h"
#include "hypervisor/manage/health/health.h"
#include "hypervisor/manage/host/local_usage.h"
#include "hypervisor/manage/records/record_folder.h"

#define MOUNTS      "mounts of %s"
#define UNAVAILABLE "%s cannot use the volume %s; see `lunfs nodes` there"

enum { SUPERVISORS_MS = 3000, BOOT_S = 120, NAME_BYTES = PATH_MAX + NAME_MAX };

void check_mounts(struct json_object *report, const char *host)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct json_object *usable = json_add_object(report, "volumes");
    const char *source = report_add_source(report, MOUNTS, host);
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        struct mount_health health;
        mount_health_read(volumes.each[i], &health);
        json_add_flag(usable, volumes.each[i], health.state == MOUNT_RUNNING);
        if (health.state != MOUNT_RUNNING)
            report_add(report,
                       &(struct condition){.kind = KIND_VOLUME_UNAVAILABLE,
                                           .source = source,
                                           .host = host,
                                           .detail = health.reason},
                       UNAVAILABLE, host, volumes.each[i]);
    }
}

void check_sender(struct json_object *report, const char *host)
{
    CLEANUP_JSON struct json_object *last = record_read_own(HEALTH_SENDER_FAILURE, HEALTH_STALE_MS);
    const struct condition about = {.kind = KIND_ALERTS_UNDELIVERED,
                                    .source = report_add_source(report, "sender on %s", host),
                                    .host = host,
                                    .detail = json_text(last, "error")};
    if (*about.detail != '\0')
        report_add(report, &about, "%s cannot send alerts", host);
}

// --- the volumes' metrics ------------------------------------------------------------------------

struct sample {
    struct json_object *labels;
    const char *volume;
    double value;
    struct condition of_host, of_volume; // without their kinds
    char host_source[NAME_BYTES], volume_source[NAME_BYTES];
};

// False after the last one.
static bool read_sample(struct json_object *metrics, const char *name, size_t index,
                        const char *host, struct sample *sample)
{
    struct json_object *found = NULL;
    for (size_t i = 0; i < json_length(metrics); i++) {
        if (strcmp(json_text(json_at(metrics, i), "name"), name) == 0)
            found = json_element(json_at(metrics, i), "samples", index);
    }
    struct text source;
    sample->labels = json_object_object_get(found, "labels");
    sample->volume = json_text(sample->labels, "volume");
    sample->value = json_object_get_double(json_object_object_get(found, "value"));
    text_init(&source, sample->host_source, sizeof(sample->host_source));
    text_add(&source, "host %s", host);
    text_init(&source, sample->volume_source, sizeof(sample->volume_source));
    text_add(&source, "volume %s", sample->volume);
    sample->of_host = (struct condition){.source = sample->host_source, .host = host};
    sample->of_volume = (struct condition){.source = sample->volume_source};
    return found != NULL;
}

static const struct condition *as(enum condition_kind kind, struct condition *condition)
{
    condition->kind = kind;
    return condition;
}

static void judge_mounts(struct json_object *report, const char *host, struct json_object *metrics)
{
    struct sample each;
    TEXT(mounts, NAME_BYTES);
    text_add(&mounts, MOUNTS, host);
    const struct condition unmounted = {
        .kind = KIND_VOLUME_UNAVAILABLE, .for_s = BOOT_S, .source = mounts.bytes, .host = host};
    for (size_t i = 0; read_sample(metrics, "lunfs_up", i, host, &each); i++) {
        if (each.value == 0)
            report_add(report, &unmounted, UNAVAILABLE, host, each.volume);
    }
    for (size_t i = 0; read_sample(metrics, "lunfs_fencing_warnings", i, host, &each); i++) {
        if (each.value > 0)
            report_add(report, as(KIND_FENCING_WEAK, &each.of_host),
                       "%s may be unable to fence a failed host of %s; see `lunfs nodes` there",
                       host, each.volume);
    }
    for (size_t i = 0; read_sample(metrics, "lunfs_lun_path_up", i, host, &each); i++) {
        if (each.value == 0)
            report_add(report, as(KIND_PATH_DOWN, &each.of_host), "the path %s to %s is down on %s",
                       json_text(each.labels, "path"), json_text(each.labels, "device"), host);
    }
}

static void judge_volumes(struct json_object *report, const char *host, struct json_object *metrics)
{
    struct sample each;
    for (size_t i = 0; read_sample(metrics, "lunfs_node_state", i, host, &each); i++) {
        const char *state = json_text(each.labels, "state");
        if (strcmp(state, "fencing") == 0 || strcmp(state, "recovering") == 0)
            report_add(report, as(KIND_RECOVERY_STUCK, &each.of_volume),
                       "the recovery of %s on %s does not finish; see `lunfs nodes`",
                       json_text(each.labels, "node"), each.volume);
    }
    for (size_t i = 0; read_sample(metrics, "lunfs_needs_fsck", i, host, &each); i++) {
        if (each.value > 0)
            report_add(report, as(KIND_NEEDS_FSCK, &each.of_volume),
                       "%s has damaged metadata, and needs fsck.lunfs", each.volume);
    }
}

// A volume has a size only while the node can use it.
static void judge_space(struct json_object *report, const char *host, struct json_object *metrics)
{
    struct sample size, left;
    for (size_t i = 0; read_sample(metrics, "lunfs_size_bytes", i, host, &size); i++) {
        report_add_source(report, "%s", size.volume_source);
        report_add_source(report, "%s", size.host_source);
        size.of_volume.remedy = "Delete files or snapshots, enlarge the LUN and run lunfs grow, or "
                                "add a LUN with lunfs device add.";
        for (size_t j = 0; read_sample(metrics, "lunfs_available_bytes", j, host, &left); j++) {
            if (strcmp(left.volume, size.volume) == 0 && left.value < 0.15 * size.value)
                report_add(report, as(KIND_SPACE_LOW, &size.of_volume),
                           "%s has less than 15%% of free space", size.volume);
            if (strcmp(left.volume, size.volume) == 0 && left.value < 0.05 * size.value)
                report_add(
                    report, as(KIND_SPACE_CRITICAL, &size.of_volume),
                    "%s has less than 5%% of free space; VMs with thin disks wait when it is full",
                    size.volume);
        }
    }
}

void judge_metrics(struct json_object *report, const char *host, struct json_object *metrics)
{
    judge_mounts(report, host, metrics);
    judge_volumes(report, host, metrics);
    judge_space(report, host, metrics);
}

void check_metrics(struct json_object *report, const char *host)
{
    CLEANUP_JSON struct json_object *metrics = facts_ask(
        report, host, "its volumes", CHILD_ARGUMENTS("lunfs", "metrics", "--json", "--no-renewal"));
    judge_metrics(report, host, metrics);
}

// --- its VMs -------------------------------------------------------------------------------------

void judge_supervisors(struct json_object *report, const char *host, struct json_object *rows)
{
    const char *source = report_add_source(report, "supervisors of %s", host);
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        struct condition about = {.source = source,
                                  .host = host,
                                  .directory = json_text(row, "directory"),
                                  .is_of_vm = true};
        if (strcmp(json_text_or(row, "status", "io-error"), "io-error") == 0 ||
            json_number(row, "silent_seconds") > 0)
            report_add(report, as(KIND_VM_STUCK, &about),
                       "the VM %s waits for a disk or does not answer on %s", about.directory,
                       host);
        if (json_flag(row, "fault_tolerant") && strcmp(json_text(row, "state"), "ready") != 0)
            report_add(report, as(KIND_NO_STANDBY, &about),
                       "the fault-tolerant VM %s has no standby; see `lunvm ft status`",
                       about.directory);
    }
}

void check_supervisors(struct json_object *report, const char *host)
{
    CLEANUP_JSON struct json_object *rows = local_usage_collect(SUPERVISORS_MS);
    judge_supervisors(report, host, rows);
}

// --- lunfs doctor --------------------------------------------------------------------------------

// A finding may have figures that change, so its key is the check's name.
static void add_finding(struct json_object *report, struct condition *condition,
                        struct json_object *check)
{
    const char *volume = json_text(check, "volume");
    TEXT(key, NAME_BYTES);
    text_add(&key, "%s %s", json_text(check, "name"), volume);
    condition->key = key.bytes;
    condition->check = json_text(check, "name");
    condition->remedy = json_text(check, "remedy");
    report_add(report, condition, "%s%s%s%s%s%s", volume, *volume != '\0' ? ": " : "",
               condition->kind == KIND_UNCHECKED ? condition->check : "",
               condition->kind == KIND_UNCHECKED ? " was not checked" : "",
               condition->kind == KIND_UNCHECKED ? ": " : "", json_text(check, "finding"));
    condition->key = NULL;
}

void judge_doctor(struct json_object *report, const char *host, struct json_object *result,
                  enum condition_level most)
{
    for (unsigned i = 0; i < json_count(result, "checks"); i++) {
        struct json_object *check = json_element(result, "checks", i);
        const char *status = json_text(check, "status");
        bool is_skipped = strcmp(status, "skipped") == 0;
        // Hosts with a single network cannot follow this advice, and must be able to be healthy.
        bool is_note =
            strcmp(status, "note") == 0 || strcmp(json_text(check, "name"), "ports.migration") == 0;
        enum condition_level level = strcmp(status, "error") == 0 ? LEVEL_ERROR
                                     : is_note                    ? LEVEL_NOTE
                                                                  : LEVEL_WARNING;
        struct condition condition = {
            .kind = is_skipped ? KIND_UNCHECKED : KIND_SETUP,
            .level = is_skipped && most != LEVEL_ERROR ? LEVEL_NOTE : MIN(level, most),
            .source = report_add_source(report, "%s on %s", json_text(check, "name"), host),
            .host = host};
        if (strcmp(status, "ok") != 0)
            add_finding(report, &condition, check);
    }
}

// What else is skipped has a kind of its own.
void check_setup(struct json_object *report, const char *host)
{
    CLEANUP_JSON struct json_object *result =
        facts_ask(report, host, "its set-up",
                  CHILD_ARGUMENTS("lunfs", "doctor", "--json", "--all", "--skip=exports.owners",
                                  "--skip=space", "--skip=paths.failed", "--skip=quorum.members",
                                  "--skip=boot.mounted"));
    struct json_object *passed = json_add_object(report, "passed");
    judge_doctor(report, host, result, LEVEL_ERROR);
    for (unsigned i = 0; i < json_count(result, "checks"); i++) {
        struct json_object *check = json_element(result, "checks", i);
        if (strcmp(json_text(check, "status"), "ok") == 0)
            json_add_text(passed, json_text(check, "name"), json_text(check, "finding"));
    }
}

void check_owners(struct json_object *report, const char *host)
{
    CLEANUP_JSON struct json_object *result =
        facts_ask(report, host, "the owners of disks",
                  CHILD_ARGUMENTS("lunfs", "doctor", "--json", "--all", "--only=exports.owners"));
    judge_doctor(report, host, result, LEVEL_WARNING);
}

// A volume that fills up is a problem by judge_space.
void check_files(struct json_object *report, const char *host)
{
    CLEANUP_JSON struct json_object *result =
        facts_ask(report, host, "the files",
                  CHILD_ARGUMENTS("lunfs", "doctor", "--json", "--all",
                                  "--only=space.overcommitted", "--only=space.fragmented"));
    judge_doctor(report, host, result, LEVEL_NOTE);
    CLEANUP_JSON struct json_object *thick =
        facts_ask(report, host, "the thick disks",
                  CHILD_ARGUMENTS("lunfs", "doctor", "--json", "--all", "--only=space.thick"));
    judge_doctor(report, host, thick, LEVEL_WARNING);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/health/parts.h"

#include <limits.h>
#include <poll.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/host/cached_result.h"
#include "base/host/clock.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/manage/health/checks.h"

#define FOLDER "/run/lunvm-health"

enum {
    REST_FACTOR = 10,
    REST_MS_MAX = 60000,
    EXTRA_REST_MS_MAX = 3600000,
    NOTE_MS_MAX = 600000,
    LOOK_EVERY_MS = 40,
    START_EVERY_MS = 1000, // a run that had begun too early may have been in the way
    WHY_BYTES = PATH_MAX + MOUNT_REASON_BYTES,
};

static const struct part parts[] = {
    {"metrics", "its volumes", check_metrics, .is_of_cluster = false},
    {"supervisors", "its VMs", check_supervisors, .is_of_cluster = false},
    {"setup", "its set-up", check_setup, .rest_factor = 50, .has_lasting_notes = true},
    {"store", "the settings", check_store, .touches_volumes = true},
    {"schedules", "the schedules", check_schedules, .touches_volumes = true},
    {"replicas", "the replicas", check_replicas, .touches_volumes = true},
    {"vms", "the VMs", check_vms, .is_of_cluster = true, .touches_volumes = true},
    {"ha", "high availability", check_ha, .is_of_cluster = true},
    {"backups", "the backups", check_backups, .is_of_cluster = true, .touches_volumes = true},
    {"alerts", "the delivery of alerts", check_alerts, .is_of_cluster = true,
     .touches_volumes = true},
    {"owners", "the owners of disks", check_owners, .is_of_cluster = true, .touches_volumes = true,
     .rest_factor = 200, .is_extra = true},
    {"files", "the files", check_files, .is_of_cluster = true, .touches_volumes = true,
     .rest_factor = 200, .is_extra = true, .has_lasting_notes = true},
};
enum { PARTS = sizeof(parts) / sizeof(parts[0]) };

// --- what a result is worth ----------------------------------------------------------------------

// Only good news is kept for longer than was asked, so that no finding outlives its cause.
uint64_t part_lifetime_ms(const struct part *part, struct json_object *result, uint64_t wish_ms)
{
    uint64_t rest_ms = MIN(MAX(part->rest_factor, REST_FACTOR) * json_number(result, "took_ms"),
                           part->is_extra ? EXTRA_REST_MS_MAX
                           : wish_ms > 0  ? REST_MS_MAX
                                          : 0);
    for (unsigned i = 0; i < json_count(result, "conditions"); i++) {
        struct json_object *condition = json_element(result, "conditions", i);
        if (condition_level(condition) != LEVEL_NOTE)
            return wish_ms;
        if (!condition_is(condition, KIND_UNCHECKED)) // a walk that was too long stays so
            rest_ms = part->has_lasting_notes && wish_ms > 0 ? MIN(rest_ms, NOTE_MS_MAX) : 0;
    }
    return MAX(wish_ms, rest_ms);
}

void part_deliver(const struct part *part, struct json_object *result, uint64_t age_ms,
                  bool is_current, const char *host, struct json_object *report)
{
    if (result == NULL || (!is_current && (part->is_extra || age_ms > HEALTH_STALE_MS))) {
        if (!part->is_extra)
            report_add_unchecked(report, host, part->subject, "the check has not ended in time");
        return;
    }
    report_merge(report, result);
    if (!part->is_extra)
        json_add_number(report, "age_ms", MAX(age_ms, json_number(report, "age_ms")));
    json_object_object_foreach(result, name, fact)
    {
        if (!json_object_is_type(fact, json_type_int) &&
            !json_object_object_get_ex(report, name, NULL))
            json_object_object_add(report, name, json_object_get(fact));
    }
}

// --- running -------------------------------------------------------------------------------------

struct run {
    const struct part *part; // NULL: it is left out
    const char *host;
    struct json_object *result;
    bool is_current;
};

static uint64_t now_ms(void)
{
    return clock_now_ms(CLOCK_BOOTTIME);
}

static struct json_object *produce(const void *context)
{
    const struct run *run = context;
    struct json_object *result = report_new();
    uint64_t begun_ms = now_ms();
    run->part->check(result, run->host);
    json_add_number(result, "begun_ms", begun_ms);
    json_add_number(result, "took_ms", now_ms() - begun_ms);
    return result;
}

static struct cached_result cache_of(const char *name, const struct run *run, struct text *path)
{
    text_add(path, FOLDER "/%s", name);
    return (struct cached_result){path->bytes, S_IRUSR | S_IWUSR, 0, produce, run};
}

struct json_object *parts_read_last(const char *name, uint64_t *age_ms)
{
    TEXT(path, NAME_MAX);
    const struct cached_result cache = cache_of(name, NULL, &path);
    uint64_t age_s;
    struct json_object *result = cached_result_read(&cache, &age_s);
    *age_ms = now_ms() - json_number(result, "begun_ms");
    return result;
}

// True if it has a current result.
static bool advance(struct run *run, uint64_t asked_ms, uint64_t wish_ms, bool may_start)
{
    uint64_t age_ms;
    TEXT(path, NAME_MAX);
    if (run->part == NULL || run->is_current)
        return true;
    json_object_put(run->result);
    run->result = parts_read_last(run->part->name, &age_ms);
    run->is_current =
        run->result != NULL &&
        json_number(run->result, "begun_ms") + part_lifetime_ms(run->part, run->result, wish_ms) >=
            asked_ms;
    const struct cached_result cache = cache_of(run->part->name, run, &path);
    if (!run->is_current && may_start)
        cached_result_renew_if_due(&cache, 0);
    return run->is_current;
}

static void await(struct run runs[PARTS], const struct health_wish *wish)
{
    const uint64_t asked_ms = now_ms();
    for (uint64_t start_ms = asked_ms;; poll(NULL, 0, LOOK_EVERY_MS)) {
        bool may_start = now_ms() >= start_ms, are_current = true;
        start_ms += may_start ? START_EVERY_MS : 0;
        for (size_t i = 0; i < PARTS; i++)
            are_current &= advance(&runs[i], asked_ms, wish->age_ms, may_start);
        if (are_current || now_ms() >= asked_ms + wish->wait_ms)
            return;
    }
}

// A dead mount fails at once, and the check then says why.
static bool can_touch_volumes(struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    if (volumes.count == 0)
        text_add(why, "no lunfs volume is mounted there");
    for (size_t i = 0; i < volumes.count && why->length == 0; i++) {
        struct mount_health health;
        mount_health_read(volumes.each[i], &health);
        if (!health.is_fully_responsive && health.state != MOUNT_DEAD)
            text_add(why, "%s: %s", volumes.each[i],
                     *health.reason != '\0' ? health.reason : "a host or the LUN does not respond");
    }
    return why->length == 0;
}

struct json_object *parts_collect(const char *host, bool is_of_cluster,
                                  const struct health_wish *wish)
{
    struct json_object *report = report_new();
    struct run runs[PARTS] = {{0}};
    TEXT(obstacle, WHY_BYTES);
    check_mounts(report, host);
    bool can_touch = can_touch_volumes(&obstacle);
    if (!can_touch && is_of_cluster)
        report_add_unchecked(report, host, "VMs, backups, replicas and alerts", obstacle.bytes);
    for (size_t i = 0; i < PARTS; i++) {
        if ((is_of_cluster || !parts[i].is_of_cluster) && (can_touch || !parts[i].touches_volumes))
            runs[i] = (struct run){.part = &parts[i], .host = host};
    }
    mkdir(FOLDER, S_IRWXU);
    await(runs, wish);
    for (size_t i = 0; i < PARTS; i++) {
        struct run *run = &runs[i];
        // Who has asked for the present gets no earlier result.
        bool is_usable = run->is_current || wish->age_ms > 0;
        if (run->part != NULL)
            part_deliver(run->part, is_usable ? run->result : NULL,
                         now_ms() - json_number(run->result, "begun_ms"), run->is_current, host,
                         report);
        json_object_put(run->result);
    }
    return report;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/health/parts.h"

#include <limits.h>
#include <poll.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/crc32c.h"
#include "base/host/cached_result.h"
#include "base/host/clock.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/manage/health/checks.h"
#include "hypervisor/manage/health/stalled_volumes.h"

#define FOLDER "/run/lunvm-health"

enum {
    REST_FACTOR = 10,
    REST_MS_MAX = 60000,
    SEARCH_REST_MS_MAX = 3600000,
    NOTE_MS_MAX = 600000,
    LOOK_EVERY_MS = 40,
    START_EVERY_MS = 1000, // a run that had begun too early may have been in the way
    WHY_BYTES = PATH_MAX + MOUNT_REASON_BYTES,
};

static const struct part parts[] = {
    {"metrics", "its volumes", check_metrics, .is_of_cluster = false},
    {"supervisors", "its VMs", check_supervisors, .is_of_cluster = false},
    {"setup", "its set-up", check_setup, .rest_factor = 50, .has_lasting_notes = true},
    {"certificate", "its certificate", check_certificate, .is_of_cluster = false},
    {"store", "the settings", check_store, .reach = PART_ALL_VOLUMES},
    {"schedules", "the schedules", check_schedules, .reach = PART_EACH_VOLUME},
    {"replicas", "the replicas", check_replicas, .reach = PART_EACH_VOLUME},
    {"vms", "the VMs", check_vms, .is_of_cluster = true, .reach = PART_EACH_VOLUME},
    {"ha", "high availability", check_ha, .is_of_cluster = true},
    {"backups", "the backups", check_backups, .is_of_cluster = true, .reach = PART_SETTINGS},
    {"alerts", "the delivery of alerts", check_alerts, .is_of_cluster = true,
     .reach = PART_SETTINGS},
    {"tokens", "the tokens", check_tokens, .is_of_cluster = true, .reach = PART_SETTINGS},
    {"owners", "the owners of disks", check_owners, .is_of_cluster = true,
     .reach = PART_ALL_VOLUMES, .rest_factor = 200, .is_search = true},
    {"annexes", "disks on other volumes", check_annexes, .is_of_cluster = true,
     .reach = PART_ALL_VOLUMES, .rest_factor = 200, .is_search = true, .has_lasting_notes = true},
    {"files", "the files", check_files, .is_of_cluster = true, .reach = PART_ALL_VOLUMES,
     .rest_factor = 200, .is_search = true, .has_lasting_notes = true},
};
enum { PARTS = sizeof(parts) / sizeof(parts[0]) };

// --- what a result is worth ----------------------------------------------------------------------

// Only good news is kept for longer than was asked, so that no finding outlives its cause.
uint64_t part_lifetime_ms(const struct part *part, struct json_object *result, uint64_t wish_ms)
{
    uint64_t rest_ms = MIN(MAX(part->rest_factor, REST_FACTOR) * json_number(result, "took_ms"),
                           part->is_search ? SEARCH_REST_MS_MAX : REST_MS_MAX);
    if (wish_ms == 0)
        return 0;
    for (unsigned i = 0; i < json_count(result, "conditions"); i++) {
        struct json_object *condition = json_element(result, "conditions", i);
        if (condition_level(condition) != LEVEL_NOTE)
            return wish_ms;
        if (!condition_is(condition, KIND_UNCHECKED)) // a walk that was too long stays so
            rest_ms = part->has_lasting_notes ? MIN(rest_ms, NOTE_MS_MAX) : 0;
    }
    return MAX(wish_ms, rest_ms);
}

// The cause may be gone, and a remedy such as taking a disk by force would then do harm.
static void withhold_remedies(struct json_object *result, uint64_t age_ms)
{
    TEXT(remedy, WHY_BYTES);
    text_add(&remedy, "This was found %llu s ago. For its remedy, run: lunvm status --search",
             (unsigned long long)age_ms / 1000);
    for (unsigned i = 0; i < json_count(result, "conditions"); i++)
        json_add_text(json_element(result, "conditions", i), "remedy", remedy.bytes);
}

void part_deliver(const struct part *part, struct json_object *result, uint64_t age_ms,
                  bool is_current, const char *host, struct json_object *report)
{
    if (result == NULL ||
        (!is_current && age_ms > (part->is_search ? HEALTH_SEARCH_STALE_MS : HEALTH_STALE_MS))) {
        report_add_unchecked(report, host, part->subject,
                             part->is_search
                                 ? "no search of the files has ended lately; the "
                                   "service starts one, and so does lunvm status --search"
                                 : "the check has not ended in time");
        return;
    }
    if (part->is_search && !is_current)
        withhold_remedies(result, age_ms);
    report_merge(report, result);
    if (!part->is_search)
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
    const struct stalled_volumes *hidden; // or NULL
    char name[NAME_MAX];                  // of its result
    struct json_object *result;
    bool is_current;
};

static uint64_t now_ms(void)
{
    return clock_now_ms(CLOCK_BOOTTIME);
}

// What the check has said of the settings may be because their home was hidden. It has not seen
// all of their VMs either, so it ends no alert.
static void qualify(const struct run *run, struct json_object *result)
{
    json_add_array(result, "sources");
    for (unsigned i = 0; i < json_count(result, "conditions"); i++) {
        struct json_object *condition = json_element(result, "conditions", i);
        TEXT(detail, WHY_BYTES);
        text_add(&detail, "while %s is left out: %s", run->hidden->mounts.each[0],
                 json_text(condition, "detail"));
        if (condition_is(condition, KIND_UNCHECKED))
            json_add_text(condition, "detail", detail.bytes);
    }
}

static struct json_object *produce(const void *context)
{
    const struct run *run = context;
    struct json_object *result = report_new();
    uint64_t begun_ms = now_ms();
    TEXT(why, WHY_BYTES);
    if (run->hidden != NULL && !stalled_volumes_hide(run->hidden, &why))
        report_add_unchecked(result, run->host, run->part->subject, why.bytes);
    else
        run->part->check(result, run->host);
    if (run->hidden != NULL && run->part->reach == PART_SETTINGS)
        qualify(run, result);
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

// False while a result is to be waited for.
static bool advance(struct run *run, uint64_t asked_ms, const struct health_wish *wish,
                    bool may_start)
{
    uint64_t age_ms;
    TEXT(path, NAME_MAX);
    if (run->part == NULL || run->is_current)
        return true;
    json_object_put(run->result);
    run->result = parts_read_last(run->name, &age_ms);
    run->is_current =
        run->result != NULL && json_number(run->result, "begun_ms") +
                                       part_lifetime_ms(run->part, run->result, wish->age_ms) >=
                                   asked_ms;
    if (run->part->is_search && !wish->searches)
        return true;
    const struct cached_result cache = cache_of(run->name, run, &path);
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
            are_current &= advance(&runs[i], asked_ms, wish, may_start);
        if (are_current || now_ms() >= asked_ms + wish->wait_ms)
            return;
    }
}

// A run without some volumes has a result and a lock of its own, because the ordinary one may hang.
static void plan(struct run *run, const struct part *part, const struct stalled_volumes *stalled)
{
    struct text name;
    uint32_t checksum = 0;
    text_init(&name, run->name, sizeof(run->name));
    text_add(&name, "%s", part->name);
    if (part->reach == PART_NO_VOLUME || (stalled->mounts.count == 0 && stalled->others.count > 0))
        run->part = part;
    if (run->part != NULL || part->reach == PART_ALL_VOLUMES || stalled->others.count == 0)
        return;
    for (size_t i = 0; i < stalled->others.count; i++)
        checksum = crc32c(checksum, stalled->others.each[i], strlen(stalled->others.each[i]) + 1);
    text_add(&name, "-%08x", checksum);
    run->part = part;
    run->hidden = stalled;
}

static void add_left_out(struct json_object *report, const char *host,
                         const struct stalled_volumes *stalled)
{
    if (stalled->mounts.count + stalled->others.count == 0)
        report_add_unchecked(report, host, "VMs, backups, replicas and alerts",
                             "no lunfs volume is mounted there");
    for (size_t i = 0; i < stalled->mounts.count; i++) {
        TEXT(subject, WHY_BYTES);
        text_add(&subject, "the VMs and jobs of %s", stalled->mounts.each[i]);
        report_add_unchecked(report, host, subject.bytes, stalled->reasons.each[i]);
    }
}

struct json_object *parts_collect(const char *host, bool is_of_cluster,
                                  const struct health_wish *wish)
{
    struct json_object *report = report_new();
    struct run runs[PARTS] = {{0}};
    struct stalled_volumes stalled;
    check_mounts(report, host);
    check_sender(report, host);
    stalled_volumes_find(&stalled);
    if (is_of_cluster)
        add_left_out(report, host, &stalled);
    for (size_t i = 0; i < PARTS; i++) {
        runs[i].host = host;
        if (is_of_cluster || !parts[i].is_of_cluster)
            plan(&runs[i], &parts[i], &stalled);
    }
    mkdir(FOLDER, S_IRWXU);
    await(runs, wish);
    stalled_volumes_deinit(&stalled);
    for (size_t i = 0; i < PARTS; i++) {
        struct run *run = &runs[i];
        // Who has asked for the present gets no earlier result.
        bool is_usable =
            run->is_current || wish->age_ms > 0 || (parts[i].is_search && !wish->searches);
        if (run->part != NULL)
            part_deliver(run->part, is_usable ? run->result : NULL,
                         now_ms() - json_number(run->result, "begun_ms"), run->is_current, host,
                         report);
        json_object_put(run->result);
    }
    return report;
}

// How old the service lets the result of a search become.
static uint64_t search_interval_ms(const char *name)
{
    uint64_t age_ms;
    CLEANUP_JSON struct json_object *last = parts_read_last(name, &age_ms);
    for (unsigned i = 0; i < json_count(last, "conditions"); i++) {
        if (condition_level(json_element(last, "conditions", i)) != LEVEL_NOTE)
            return MAX(REST_MS_MAX, REST_FACTOR * json_number(last, "took_ms"));
    }
    return SEARCH_REST_MS_MAX;
}

void parts_search(const char *host)
{
    struct stalled_volumes stalled;
    stalled_volumes_find(&stalled);
    mkdir(FOLDER, S_IRWXU);
    for (size_t i = 0; i < PARTS; i++) {
        struct run run = {.host = host};
        if (!parts[i].is_search)
            continue;
        const struct health_wish wish = {search_interval_ms(parts[i].name), .searches = true};
        plan(&run, &parts[i], &stalled);
        advance(&run, now_ms(), &wish, true);
        json_object_put(run.result);
    }
    stalled_volumes_deinit(&stalled);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/health/health.h"

#include <string.h>
#include <sys/param.h>

#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/host_records.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/health/vm_links.h"

enum { WAIT_MS_MAX = 60000, WHY_BYTES = 1000 };

// --- combining -----------------------------------------------------------------------------------

// A host in maintenance mode is expected to be down, or to lack volumes.
static enum condition_level level_for(struct json_object *report, const char *host)
{
    return json_flag(json_object_object_get(report, "maintenance"), host) ? LEVEL_NOTE
                                                                          : LEVEL_OF_KIND;
}

static void judge_member(struct json_object *report, const struct health_host *host)
{
    const char *name = host->name;
    struct condition about = {.level = level_for(report, name),
                              .source = report_add_source(report, "member %s", name),
                              .host = name};
    if (!host->is_online) {
        about.kind = KIND_HOST_DOWN;
        about.remedy =
            "Check its power and network, then start corosync there and mount the volumes.";
        report_add(report, &about, "the host %s is down", name);
    } else if (!json_object_is_type(json_object_object_get(host->answer, "volumes"),
                                    json_type_object)) {
        about.kind = KIND_UNCHECKED;
        about.detail = json_text_or(host->answer, "error", "it does not answer in time");
        about.remedy = "Start lunvm-listen.service there, or restart it after an upgrade.";
        report_add(report, &about, "the host %s does not tell its health", name);
    }
}

// A host is expected to have each volume that any host can use.
static void judge_volumes(struct json_object *report, const struct health_host *host,
                          struct json_object *others)
{
    struct json_object *mounted = json_object_object_get(host->answer, "volumes");
    TEXT(source, WHY_BYTES);
    if (!json_object_is_type(mounted, json_type_object) ||
        !json_object_is_type(others, json_type_object))
        return;
    text_add(&source, "mounts of %s", host->name);
    json_object_object_foreach(others, volume, is_usable)
    {
        if (!json_object_get_boolean(is_usable) || json_object_object_get_ex(mounted, volume, NULL))
            continue;
        report_add(report,
                   &(struct condition){.kind = KIND_VOLUME_MISSING,
                                       .level = level_for(report, host->name),
                                       .source = source.bytes,
                                       .host = host->name,
                                       .remedy =
                                           "It may have been fenced, or has lost the LUN. Run "
                                           "lunfs doctor there, and mount the volume."},
                   "%s cannot use %s, which other hosts have", host->name, volume);
        if (host->answer == report)
            report_add_unchecked(report, host->name, "the VMs of a volume that it lacks", volume);
    }
}

static void sort_by_level(struct json_object *report)
{
    CLEANUP_JSON struct json_object *all =
        json_object_get(json_object_object_get(report, "conditions"));
    struct json_object *sorted = json_add_array(report, "conditions");
    for (enum condition_level level = LEVEL_ERROR; level >= LEVEL_NOTE; level--) {
        for (size_t i = 0; i < json_length(all); i++) {
            if (condition_level(json_at(all, i)) == level)
                json_object_array_add(sorted, json_object_get(json_at(all, i)));
        }
    }
}

void health_conclude(struct json_object *report)
{
    enum condition_level worst = LEVEL_NOTE;
    bool is_complete =
        !json_object_object_get_ex(report, "complete", NULL) || json_flag(report, "complete");
    for (unsigned i = 0; i < json_count(report, "conditions"); i++) {
        struct json_object *condition = json_element(report, "conditions", i);
        if (!condition_is(condition, KIND_UNCHECKED))
            worst = MAX(worst, condition_level(condition));
        else if (condition_level(condition) != LEVEL_NOTE)
            is_complete = false;
    }
    json_add_flag(report, "complete", is_complete);
    json_add_text(report, "state",
                  worst != LEVEL_NOTE ? condition_level_name(worst)
                  : is_complete       ? "ok"
                                      : "unknown");
}

// Hosts that are down come first, because they explain much of the rest.
void health_combine(struct json_object *report, const struct health_host *hosts, unsigned count)
{
    CLEANUP_JSON struct json_object *all = report_new();
    json_object_object_add(all, "maintenance",
                           json_object_get(json_object_object_get(report, "maintenance")));
    for (unsigned i = 0; i < count; i++) {
        judge_member(all, &hosts[i]);
        for (unsigned j = 0; j < count; j++)
            judge_volumes(report, &hosts[i], json_object_object_get(hosts[j].answer, "volumes"));
    }
    vm_links_add_protection(report);
    json_object_object_del(report, "backup_list"); // only for the metrics
    report_merge(all, report);
    for (unsigned i = 0; i < count; i++) {
        if (hosts[i].answer != report)
            report_merge(all, hosts[i].answer);
        json_add_number(report, "age_ms",
                        MAX(json_number(report, "age_ms"), json_number(hosts[i].answer, "age_ms")));
    }
    json_object_object_add(report, "conditions",
                           json_object_get(json_object_object_get(all, "conditions")));
    json_object_object_add(report, "sources",
                           json_object_get(json_object_object_get(all, "sources")));
    vm_links_name_vms(report);
    sort_by_level(report);
    health_conclude(report);
}

// --- asking --------------------------------------------------------------------------------------

struct json_object *health_answer(struct json_object *request)
{
    static struct nodes nodes;
    const struct health_wish wish = {MIN(json_number(request, "age_ms"), HEALTH_STALE_MS),
                                     MIN(json_number(request, "wait_ms"), WAIT_MS_MAX),
                                     .searches = false};
    if (strcmp(json_text(request, "what"), "health") != 0)
        return NULL;
    host_records_nodes(&nodes);
    return parts_collect(nodes.each[nodes.own].name, false, &wish);
}

struct question {
    const char *host;
    const struct health_wish *wish;
};

static struct json_object *ask_host(const void *context)
{
    const struct question *question = context;
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    TEXT(why, WHY_BYTES);
    json_add_text(request, "what", "health");
    json_add_number(request, "age_ms", question->wish->age_ms);
    json_add_number(request, "wait_ms", question->wish->wait_ms);
    struct json_object *answer = host_request_record(question->host, request, &why);
    if (answer != NULL)
        return answer;
    answer = report_new();
    json_add_text(answer, "error", why.bytes);
    return answer;
}

// host_records_nodes has then taken this host for the only one.
static void check_corosync(struct json_object *report, const char *host)
{
    static struct nodes nodes;
    TEXT(why, WHY_BYTES);
    if (!nodes_read_if_running(&nodes, &why))
        report_add_unchecked(report, host, "the other hosts", why.bytes);
}

struct json_object *health_gather(const struct health_wish *wish)
{
    static struct nodes nodes;
    struct background jobs[NODES_MAX];
    struct health_host hosts[NODES_MAX];
    const uint64_t online = host_records_nodes(&nodes);
    const uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + wish->wait_ms + HEALTH_TRAVEL_MS;
    for (unsigned i = 0; i < nodes.count; i++) {
        hosts[i] = (struct health_host){nodes.each[i].name, (online >> i & 1) != 0, NULL};
        if (hosts[i].is_online && i != nodes.own)
            background_begin(&jobs[i], ask_host, &(struct question){hosts[i].name, wish});
    }
    struct json_object *report = parts_collect(nodes.each[nodes.own].name, true, wish);
    if (nodes.count == 1)
        check_corosync(report, nodes.each[0].name);
    json_add_text(report, "host", nodes.each[nodes.own].name);
    for (unsigned i = 0; i < nodes.count; i++) {
        if (hosts[i].is_online)
            hosts[i].answer =
                i == nodes.own ? json_object_get(report) : background_end(&jobs[i], deadline_ms);
    }
    health_combine(report, hosts, nodes.count);
    for (unsigned i = 0; i < nodes.count; i++)
        json_object_put(hosts[i].answer);
    return report;
}

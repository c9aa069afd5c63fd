// SPDX-License-Identifier: Apache-2.0
// What Pacemaker's scheduler derives from the status section: where a resource is active, and bans
// that no constraint shows.
// See unpack_rsc_op and pe__unpack_node_health_scores in its source.
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "hypervisor/manage/pacemaker/resources.h"

#define STATUS_PENDING     "-1"
#define STATUS_NO_AGENT    "7" // PCMK_EXEC_NOT_INSTALLED
#define EXIT_NOT_INSTALLED "5"

struct xml *resources_first_history(const struct cib *cib, const char *host)
{
    const struct xml *all = xml_child(xml_child(cib_find_state(cib, host), "lrm"), "lrm_resources");
    return cib_node_is_up(cib, host) ? xml_child(all, "lrm_resource") : NULL;
}

static long call_of(const struct xml *action)
{
    enum { DECIMAL = 10 };
    return strtol(xml_get(action, "call-id"), NULL, DECIMAL);
}

// Pacemaker keeps the last migration of each direction, the last of the other actions that do not
// recur, and a copy of the last failure. It records an action while that is pending too.
struct resource_activity resources_read_activity(const struct xml *history)
{
    struct resource_activity activity = {.is_active = false};
    const struct xml *first = xml_child(history, "lrm_rsc_op"), *last = NULL;
    for (const struct xml *action = first; action != NULL; action = action->next) {
        if (!xml_has(action, "interval", "0"))
            continue;
        bool is_pending = xml_has(action, "op-status", STATUS_PENDING);
        activity.is_pending |= is_pending && !xml_has(action, "operation", "monitor");
        activity.is_starting |= is_pending && xml_has(action, "operation", "start");
        if (last == NULL || call_of(action) > call_of(last))
            last = action;
    }
    for (const struct xml *action = first; action != NULL; action = action->next) {
        if (xml_has(action, "interval", "0") || xml_has(action, "op-status", STATUS_PENDING))
            continue;
        activity.has_failure_on_record |= !xml_has(action, "rc-code", "0");
        if (call_of(action) <= call_of(last))
            continue;
        activity.is_monitored |= xml_has(action, "rc-code", "0");
        activity.has_failed |= !xml_has(action, "rc-code", "0");
    }
    activity.host = xml_get(last, "on_node");
    activity.is_active = activity.is_pending ||
                         (xml_has(last, "rc-code", "0") && !xml_has(last, "operation", "stop"));
    return activity;
}

bool resources_lacks_agent(const struct xml *history)
{
    bool is_ours = xml_has(history, "provider", "lunfs") || xml_has(history, "type", "fence_lunfs");
    return is_ours && xml_find(history, "lrm_rsc_op", "op-status", STATUS_NO_AGENT) != NULL;
}

// A probe that found no program sets no fail count. Pacemaker repeats it after failure-timeout.
const char *resources_judge_history(const struct xml *history)
{
    if (resources_lacks_agent(history))
        return "Pacemaker has not found the agent ocf:lunfs:vm there";
    const struct xml *action = xml_child(history, "lrm_rsc_op");
    while (action != NULL && xml_has(action, "operation", "monitor") &&
           xml_has(action, "rc-code", EXIT_NOT_INSTALLED)) {
        action = action->next;
        if (action == NULL)
            return "Pacemaker has not found the program lunvm there";
    }
    return NULL;
}

static bool has_health(const struct xml *owner, const char *colour)
{
    static const char prefix[] = "#health";
    const struct xml *pair = owner;
    while (pair != NULL && (strncmp(xml_get(pair, "name"), prefix, strlen(prefix)) != 0 ||
                            strcasecmp(xml_get(pair, "value"), colour) != 0))
        pair = xml_walk(owner, pair);
    return pair != NULL;
}

static bool host_has_health(const struct cib *cib, const char *host, const char *colour)
{
    return has_health(cib_find_node(cib, host), colour) ||
           has_health(xml_child(cib_find_state(cib, host), "transient_attributes"), colour);
}

// Finite scores only shift Pacemaker's preference, and the agent's admission deals with that.
const char *resources_judge_host(const struct cib *cib, const char *host)
{
    const char *strategy = cib_get_option(cib, "node-health-strategy");
    const char *red = cib_get_option(cib, "node-health-red");
    if (strategy == NULL)
        return NULL;
    bool bans_yellow = strcasecmp(strategy, "only-green") == 0;
    bool bans_red = bans_yellow || strcasecmp(strategy, "migrate-on-red") == 0 ||
                    (strcasecmp(strategy, "progressive") == 0 &&
                     (red == NULL || strcmp(red, "-INFINITY") == 0));
    return (bans_red && host_has_health(cib, host, "red")) ||
                   (bans_yellow && host_has_health(cib, host, "yellow"))
               ? "Pacemaker rates that host as unhealthy"
               : NULL;
}

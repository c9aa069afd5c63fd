// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/ha_plan.h"

#include <stdlib.h>
#include <string.h>

#include "base/host/paths.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

size_t ha_plan_find_vm(const struct ha_plan *plan, const struct xml *resource)
{
    size_t vm = 0;
    while (vm < plan->model.vm_count && plan->resources[vm] != resource)
        vm++;
    return vm;
}

int ha_plan_find_host(const struct ha_plan *plan, const char *name)
{
    for (int host = 0; name != NULL && host < plan->model.host_count; host++) {
        if (strcmp(plan->model.hosts[host].name, name) == 0)
            return host;
    }
    return MODEL_NOWHERE;
}

// --- reading -------------------------------------------------------------------------------------

static const char *find_hindrance(const struct cib *cib, const char *host)
{
    const char *shutdown = cib_get_transient(cib, host, "shutdown");
    const char *closed = cib_get_transient(cib, host, RESOURCE_CLOSED);
    if (!cib_node_is_up(cib, host))
        return "is down";
    if (closed != NULL && *closed != '\0')
        return closed;
    if (shutdown != NULL && strcmp(shutdown, "0") != 0)
        return "is stopping Pacemaker";
    return cib_node_is_standby(cib, host) ? "is in Pacemaker's standby mode" : NULL;
}

static void read_hosts(struct model *model, const struct cib *cib)
{
    for (const struct xml *node = cib->nodes->first;
         node != NULL && model->host_count < MODEL_HOSTS_MAX; node = node->next) {
        const char *name = xml_get(node, "uname");
        if (*name != '\0' && !xml_has(node, "type", "remote"))
            model->hosts[model->host_count++] = (struct model_host){
                .name = name,
                .unusable = find_hindrance(cib, name),
                .lacks_pacemaker = cib_is_true(cib_get(node, CIB_PARAMETERS, "maintenance")),
                .capacity[MODEL_MEMORY] = resources_get_number(node, RESOURCE_POOL),
                .other_bytes = resources_get_number(node, RESOURCE_OTHERS),
                .other_reserved_bytes = resources_get_number(node, RESOURCE_RESERVED)};
    }
}

static const char *directory_of(const struct xml *resource)
{
    return cib_get(resource, CIB_PARAMETERS, "directory");
}

static int by_directory(const void *one, const void *other)
{
    return strcmp(directory_of(*(struct xml *const *)one),
                  directory_of(*(struct xml *const *)other));
}

// One that Pacemaker does not manage keeps its place.
static void read_vm(struct ha_plan *plan, const struct cib *cib, size_t vm)
{
    const struct xml *resource = plan->resources[vm];
    struct resource_plan stored = resources_get_plan(cib, resource);
    int home = ha_plan_find_host(plan, stored.home);
    plan->model.vms[vm] = (struct model_vm){
        .name = basename(directory_of(resource)),
        .host = home,
        .demand_bytes = resources_get_number(resource, RESOURCE_DEMAND),
        .reserved_bytes = resources_get_number(resource, RESOURCE_RESERVED),
        .standby_bytes = resources_get_number(resource, RESOURCE_STANDBY_BYTES),
        .standby = ha_plan_find_host(plan, cib_get(resource, CIB_META, RESOURCE_STANDBY))};
    plan->each[vm] = (struct restart){.is_wanted = resources_is_managed(cib, resource)
                                                       ? resources_wants_running(cib, resource)
                                                       : home != MODEL_NOWHERE,
                                      .is_leaving = stored.is_leaving || home == MODEL_NOWHERE,
                                      .next = ha_plan_find_host(plan, stored.next)};
}

static void read_vms(struct ha_plan *plan, const struct cib *cib)
{
    struct model *model = &plan->model;
    for (struct xml *vm = NULL; (vm = resources_next_vm(cib, vm)) != NULL;) {
        plan->resources = (struct xml **)memory_resize((void *)plan->resources, model->vm_count + 1,
                                                       sizeof(void *));
        plan->resources[model->vm_count++] = vm;
    }
    if (model->vm_count > 0)
        qsort((void *)plan->resources, model->vm_count, sizeof(void *), by_directory);
    model->vms = memory_new((model->vm_count + 1) * sizeof(*model->vms));
    plan->each = memory_new((model->vm_count + 1) * sizeof(*plan->each));
    for (size_t vm = 0; vm < model->vm_count; vm++)
        read_vm(plan, cib, vm);
}

static void ban(struct ha_plan *plan, size_t vm, int host, const char *objection)
{
    plan->model.vms[vm].banned_hosts |= model_host_bit(host);
    *model_objection_slot(&plan->model, vm, host) = objection;
}

static void read_volumes(struct ha_plan *plan, const struct cib *cib, int host)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    resources_list_volumes(cib, &volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        char attribute[RESOURCE_ID_BYTES];
        resources_volume_id(volumes.each[i], attribute);
        if (cib_is_true(cib_get_transient(cib, plan->model.hosts[host].name, attribute)))
            continue;
        for (size_t vm = 0; vm < plan->model.vm_count; vm++) {
            if (resources_uses_volume(cib, plan->resources[vm], volumes.each[i]))
                ban(plan, vm, host, "one of its volumes is unavailable there");
        }
    }
}

static void read_history(struct ha_plan *plan, const struct xml *history, size_t vm, int host)
{
    struct resource_activity activity = resources_read_activity(history);
    plan->each[vm].is_starting |= activity.is_starting;
    if (activity.is_active)
        plan->each[vm].active_hosts |= model_host_bit(host);
    plan->is_busy = plan->is_busy || activity.is_pending;
}

static void read_status(struct ha_plan *plan, const struct cib *cib, int host)
{
    const char *name = plan->model.hosts[host].name;
    if (!cib_node_is_up(cib, name))
        return;
    const struct xml *all = xml_child(xml_child(cib_find_state(cib, name), "lrm"), "lrm_resources");
    read_volumes(plan, cib, host);
    for (size_t vm = 0; vm < plan->model.vm_count; vm++) {
        const char *id = xml_get(plan->resources[vm], "id");
        TEXT(failures, 2 * RESOURCE_ID_BYTES);
        read_history(plan, xml_child_by_id(all, id), vm, host);
        text_add(&failures, "fail-count-%s#start_0", id);
        const char *count = cib_get_transient(cib, name, failures.bytes);
        if (count != NULL && strcmp(count, "INFINITY") == 0)
            ban(plan, vm, host, "its start has just failed there");
    }
}

static bool has_lost_home(const struct ha_plan *plan, size_t vm)
{
    const struct model_vm *entry = &plan->model.vms[vm];
    return entry->host == MODEL_NOWHERE || plan->model.hosts[entry->host].unusable != NULL ||
           (entry->banned_hosts & model_host_bit(entry->host)) != 0;
}

// A change of the configuration makes Pacemaker finish its actions before it begins others. So VMs
// that have arrived are recorded together, when none is starting.
static void settle_arrivals(struct ha_plan *plan)
{
    for (size_t vm = 0; vm < plan->model.vm_count; vm++) {
        struct restart *restart = &plan->each[vm];
        int host =
            restart->active_hosts != 0 ? __builtin_ctzll(restart->active_hosts) : MODEL_NOWHERE;
        if (host == MODEL_NOWHERE || restart->active_hosts != model_host_bit(host))
            continue;
        // Pacemaker may have followed the plan before anybody has recorded that the home is lost.
        // A start that has only begun proves nothing: its agent is about to ask this plan.
        restart->is_leaving |=
            host == restart->next && has_lost_home(plan, vm) && !restart->is_starting;
        if (!restart->is_leaving)
            continue;
        if (plan->model.vms[vm].host == MODEL_NOWHERE ||
            (host == restart->next && !plan->is_busy)) {
            plan->model.vms[vm].host = host;
            restart->is_leaving = false;
        }
    }
}

// By the VMs' homes, which outlast a failure of all hosts: what has run together restarts.
static void read_limits(struct ha_plan *plan, const struct cib *cib)
{
    struct layout layout;
    plan->model.overcommit_percent = resources_get_overcommit(cib);
    if (!resources_follow_load(cib))
        return;
    layout_init(&layout, &plan->model);
    for (size_t vm = 0; vm < plan->model.vm_count; vm++) {
        if (!plan->each[vm].is_wanted)
            layout_move(&layout, vm, MODEL_NOWHERE);
    }
    plan->model.restart_percent = layout_fullest_percent(&layout);
    layout_deinit(&layout);
}

void ha_plan_init(struct ha_plan *plan, const struct cib *cib)
{
    *plan = (struct ha_plan){.is_busy = false};
    read_hosts(&plan->model, cib);
    read_vms(plan, cib);
    resources_read_model(cib, plan->resources, &plan->model);
    for (int host = 0; host < plan->model.host_count; host++)
        read_status(plan, cib, host);
    settle_arrivals(plan);
    read_limits(plan, cib);
    restart_decide(&plan->model, plan->each);
}

void ha_plan_deinit(struct ha_plan *plan)
{
    free(plan->model.vms);
    free(plan->model.rules);
    free((void *)plan->model.objections);
    free((void *)plan->resources);
    free(plan->each);
}

void ha_plan_layout(const struct ha_plan *plan, struct layout *layout)
{
    layout_init(layout, &plan->model);
    for (size_t vm = 0; vm < plan->model.vm_count; vm++)
        layout_move(layout, vm, restart_position(&plan->model.vms[vm], &plan->each[vm]));
}

// --- writing -------------------------------------------------------------------------------------

static const char *name_of(const struct ha_plan *plan, int host)
{
    return host != MODEL_NOWHERE ? plan->model.hosts[host].name : NULL;
}

// A VM with constraints that lunvm cannot interpret may need a third host.
void ha_plan_renew(struct cib *cib)
{
    if (!resources_are_planned(cib))
        return;
    CLEANUP_HA_PLAN struct ha_plan plan;
    ha_plan_init(&plan, cib);
    for (size_t vm = 0; vm < plan.model.vm_count; vm++) {
        const struct restart *restart = &plan.each[vm];
        struct resource_plan stored = {.home = NULL};
        if (restart->is_wanted)
            stored = (struct resource_plan){.home = name_of(&plan, plan.model.vms[vm].host),
                                            .next = name_of(&plan, restart->next),
                                            .is_leaving = restart->is_leaving,
                                            .is_binding = !plan.model.vms[vm].is_fixed};
        resources_set_plan(cib, plan.resources[vm], stored);
    }
}

// Pacemaker also chooses another host for reasons of its own, such as an administrator's
// constraint. But a VM that has lost its home goes where admission control has counted it.
bool ha_plan_admit(struct cib *cib, struct xml *resource, const char *host, struct text *why)
{
    CLEANUP_HA_PLAN struct ha_plan plan;
    struct layout layout;
    ha_plan_init(&plan, cib);
    size_t vm = ha_plan_find_vm(&plan, resource);
    const struct model_vm *entry = &plan.model.vms[vm];
    const struct restart *restart = &plan.each[vm];
    int here = ha_plan_find_host(&plan, host), position = restart_position(entry, restart);
    if (here == MODEL_NOWHERE || position == here || !restart->is_wanted)
        return true;
    if (restart->is_leaving && position != MODEL_NOWHERE && entry->host != MODEL_NOWHERE &&
        !entry->is_fixed) {
        text_fail(why, CODE_RULE, "it is to start on %s", name_of(&plan, position));
        return false;
    }
    ha_plan_layout(&plan, &layout);
    layout_move(&layout, vm, MODEL_NOWHERE);
    bool fits =
        plan.model.hosts[here].unusable == NULL && layout_can_restart(&layout, vm, here, NULL);
    if (fits)
        resources_set_plan(cib, resource, (struct resource_plan){.home = name_of(&plan, here)});
    else
        restart_explain(&layout, vm, ~model_host_bit(here), why);
    layout_deinit(&layout);
    return fits;
}

bool ha_plan_may_go(const struct cib *cib, const struct xml *resource, const char *host)
{
    const char *next = resources_get_plan(cib, resource).next;
    if (next != NULL)
        return strcmp(next, host) == 0;
    CLEANUP_HA_PLAN struct ha_plan plan;
    struct layout layout;
    ha_plan_init(&plan, cib);
    ha_plan_layout(&plan, &layout);
    int index = ha_plan_find_host(&plan, host);
    bool may = index != MODEL_NOWHERE &&
               layout_suits(&layout, ha_plan_find_vm(&plan, resource), index, NULL);
    layout_deinit(&layout);
    return may;
}

bool ha_plan_may_stay(const struct cib *cib, const struct xml *resource, const char *host)
{
    CLEANUP_HA_PLAN struct ha_plan plan;
    ha_plan_init(&plan, cib);
    size_t vm = ha_plan_find_vm(&plan, resource);
    int index = ha_plan_find_host(&plan, host);
    return vm < plan.model.vm_count && index != MODEL_NOWHERE &&
           plan.model.hosts[index].unusable == NULL &&
           (plan.model.vms[vm].banned_hosts & model_host_bit(index)) == 0;
}

static bool awaits_start(const struct ha_plan *plan, const struct cib *cib, size_t vm,
                         uint64_t now_s)
{
    return plan->each[vm].active_hosts == 0 &&
           restart_position(&plan->model.vms[vm], &plan->each[vm]) != MODEL_NOWHERE &&
           resources_get_wait(cib, plan->resources[vm]) <= now_s;
}

// Pacemaker answers a failed monitor with a stop and a start, perhaps in two transitions.
static bool awaits_restart_at_home(const struct ha_plan *plan, const struct cib *cib, size_t vm,
                                   uint64_t now_s)
{
    const struct xml *resource = plan->resources[vm];
    const struct xml *history =
        resources_first_history(cib, name_of(plan, plan->model.vms[vm].host));
    while (history != NULL && !xml_has(history, "id", xml_get(resource, "id")))
        history = history->next;
    struct resource_activity activity = resources_read_activity(history);
    return plan->each[vm].is_wanted && resources_is_managed(cib, resource) &&
           !activity.is_pending &&
           (activity.has_failed ||
            (activity.has_failure_on_record && awaits_start(plan, cib, vm, now_s)));
}

bool ha_plan_awaits_recovery(const struct cib *cib, uint64_t now_s)
{
    if (!resources_are_planned(cib))
        return false;
    CLEANUP_HA_PLAN struct ha_plan plan;
    bool awaits = cib_awaits_fence(cib);
    ha_plan_init(&plan, cib);
    for (size_t vm = 0; vm < plan.model.vm_count && !awaits; vm++) {
        int home = plan.model.vms[vm].host;
        if (home != MODEL_NOWHERE)
            awaits = cib_node_is_up(cib, name_of(&plan, home))
                         ? awaits_restart_at_home(&plan, cib, vm, now_s)
                         : awaits_start(&plan, cib, vm, now_s);
    }
    return awaits;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/ha_warnings.h"

#include <limits.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/plural.h"
#include "base/text.h"
#include "hypervisor/manage/ha/ha_plan.h"
#include "hypervisor/manage/pacemaker/message_size.h"
#include "hypervisor/manage/placement/admission.h"

enum { TEXT_BYTES = 2048 };

struct search {
    const struct cib *cib;
    struct ha_plan plan;
    struct layout layout;
    struct json_object *found;
};

// `resource` is NULL for the whole cluster.
__attribute__((format(printf, 4, 5))) static void
warn(struct search *search, const char *kind, const struct xml *resource, const char *format, ...)
{
    struct json_object *warning = json_object_new_object();
    va_list arguments;
    TEXT(text, TEXT_BYTES);
    va_start(arguments, format);
    text_add_arguments(&text, format, arguments);
    va_end(arguments);
    json_add_text(warning, "kind", kind);
    json_add_text(warning, "vm_id", cib_get(resource, CIB_META, RESOURCE_VM_ID));
    json_add_text(warning, "directory",
                  resource != NULL ? cib_get(resource, CIB_PARAMETERS, "directory") : "");
    json_add_text(warning, "text", text.bytes);
    json_object_array_add(search->found, warning);
}

static void check_placed(struct search *search, size_t vm, int host)
{
    const struct model *model = &search->plan.model;
    const struct restart *restart = &search->plan.each[vm];
    const struct xml *resource = search->plan.resources[vm];
    const char *name = model->vms[vm].name, *objection = model_objection(model, vm, host);
    TEXT(why, TEXT_BYTES);
    if (restart->active_hosts == 0 &&
        resources_get_wait(search->cib, resource) > clock_now_s(CLOCK_REALTIME)) {
        warn(search, "off", resource, "%s waits for the ready delay of a VM that it starts after",
             name);
    } else if (restart->active_hosts == 0) {
        warn(search, "off", resource, "%s waits for Pacemaker to start it on %s", name,
             model->hosts[host].name);
    } else if (objection != NULL) {
        warn(search, "no-host", resource, "%s would not start again on %s: %s", name,
             model->hosts[host].name, objection);
    } else if (!model->hosts[host].lacks_pacemaker &&
               !layout_keeps_rules(&search->layout, vm, host, &why)) {
        warn(search, "rule", resource, "%s breaks a rule: %s; migrate it", name, why.bytes);
    } else if (restart->next == MODEL_NOWHERE) {
        restart_explain(&search->layout, vm, model_host_bit(host), &why);
        warn(search, "no-host", resource, "%s would not restart if %s failed: %s", name,
             model->hosts[host].name, why.bytes);
    }
}

static void check_vm(struct search *search, size_t vm)
{
    const struct xml *resource = search->plan.resources[vm];
    const char *name = search->plan.model.vms[vm].name;
    const char *off = cib_get(resource, CIB_META, RESOURCE_OFF);
    bool is_active = search->plan.each[vm].active_hosts != 0;
    TEXT(why, TEXT_BYTES);
    if (off != NULL && strcmp(off, "crash") == 0 && resources_is_stopped(search->cib, resource))
        warn(search, "crashed", resource,
             "%s has crashed and stays off, by its policies; run `lunvm start` or `lunvm stop`",
             name);
    if (!resources_wants_running(search->cib, resource))
        return;
    if (search->layout.host_of[vm] != MODEL_NOWHERE) {
        check_placed(search, vm, search->layout.host_of[vm]);
        return;
    }
    restart_explain(&search->layout, vm, 0, &why);
    warn(search, is_active ? "no-host" : "off", resource, "%s %s restart: %s", name,
         is_active ? "could not" : "cannot", why.bytes);
}

static void check_tolerance(struct search *search)
{
    struct model model = search->plan.model;
    int wanted = resources_get_tolerance(search->cib), usable = 0;
    CLEANUP_FREE struct model_vm *vms = memory_new((model.vm_count + 1) * sizeof(*vms));
    TEXT(why, TEXT_BYTES);
    for (size_t vm = 0; vm < model.vm_count; vm++) {
        vms[vm] = model.vms[vm];
        vms[vm].host = search->layout.host_of[vm];
    }
    model.vms = vms;
    for (int host = 0; host < model.host_count; host++)
        usable += model.hosts[host].unusable == NULL;
    if (wanted > 0 && (wanted >= usable || !admission_check(&model, wanted, &why)))
        warn(search, "tolerance", NULL, "the cluster does not tolerate %d more failed host%s: %s",
             wanted, plural_s((uint64_t)wanted), why.length > 0 ? why.bytes : "too few are online");
}

static void check_volumes(struct search *search)
{
    const struct model *model = &search->plan.model;
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    TEXT(missing, TEXT_BYTES);
    resources_list_volumes(search->cib, &volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        char attribute[RESOURCE_ID_BYTES];
        bool is_used = false;
        resources_volume_id(volumes.each[i], attribute);
        for (int host = 0; host < model->host_count && !is_used; host++)
            is_used =
                cib_is_true(cib_get_transient(search->cib, model->hosts[host].name, attribute));
        if (!is_used)
            text_add(&missing, "%s%s", missing.length > 0 ? ", " : "", volumes.each[i]);
    }
    if (missing.length > 0)
        warn(search, "volume", NULL,
             "no host has %s; run `lunvm volume online`, or `lunvm volume remove` if it is retired",
             missing.bytes);
}

bool ha_warnings_of_agents(const struct cib *cib, struct text *sentence)
{
    TEXT(hosts, TEXT_BYTES);
    for (const struct xml *node = cib->nodes->first; node != NULL; node = node->next) {
        const struct xml *history = resources_first_history(cib, xml_get(node, "uname"));
        while (history != NULL && !resources_lacks_agent(history))
            history = history->next;
        if (history != NULL)
            text_add(&hosts, "%s%s", hosts.length > 0 ? ", " : "", xml_get(node, "uname"));
    }
    if (hosts.length > 0)
        text_add(sentence,
                 "Pacemaker has not found the agents of lunfs and lunvm on %s, and restarts no VM "
                 "there; install them with OCFDIR=/usr/lib/ocf/resource.d and FENCEDIR=/usr/sbin",
                 hosts.bytes);
    return hosts.length > 0;
}

struct json_object *ha_warnings_find(const struct cib *cib)
{
    struct search search = {.cib = cib, .found = json_object_new_array()};
    if (resources_are_enabled(cib) && !resources_are_planned(cib))
        warn(&search, "configuration", NULL,
             "Pacemaker still places the VMs, and may stop one for another. That ends when all "
             "hosts run `lunvm host listen` of this release");
    if (!resources_are_planned(cib))
        return search.found;
    TEXT(agents, TEXT_BYTES);
    if (ha_warnings_of_agents(cib, &agents))
        warn(&search, "configuration", NULL, "%s", agents.bytes);
    ha_plan_init(&search.plan, cib);
    ha_plan_layout(&search.plan, &search.layout);
    for (size_t vm = 0; vm < search.plan.model.vm_count; vm++)
        check_vm(&search, vm);
    check_tolerance(&search);
    check_volumes(&search);
    layout_deinit(&search.layout);
    ha_plan_deinit(&search.plan);
    return search.found;
}

void ha_warnings_of_options(const struct cib *cib, struct paths *sentences)
{
    TEXT(why, TEXT_BYTES);
    if (!message_size_is_ample(cib, &why))
        paths_add(sentences, why.bytes);
    if (cib_is_false(cib_get_option(cib, "stonith-enabled")))
        paths_add(sentences, "Pacemaker's fencing is switched off; run `lunvm ha enable`");
    if (cib_is_true(cib_get_option(cib, "maintenance-mode")))
        paths_add(sentences, "Pacemaker's maintenance-mode is on, so no VM is restarted");
}

const char *ha_warnings_of_running(const struct cib *cib, const struct xml *resource,
                                   const char *directory)
{
    if (resource == NULL ? resources_is_excluded(cib, directory)
                         : resources_wants_running(cib, resource))
        return NULL;
    return resource == NULL || resources_is_managed(cib, resource)
               ? "protect it with `lunvm ha set`"
               : "it is unmanaged";
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/ready_delay.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "hypervisor/manage/ha/ha_plan.h"

static bool has_foreign_follower(const struct cib *cib, const struct xml *resource)
{
    const char *id = xml_get(resource, "id");
    for (const struct xml *order = cib->constraints->first; order != NULL; order = order->next) {
        if (!xml_is(order, "rsc_order"))
            continue;
        if (xml_find(order, "resource_ref", "id", id) != NULL ||
            (xml_has(order, "first", id) &&
             !xml_has(xml_find(cib->resources, "primitive", "id", xml_get(order, "then")), "type",
                      "vm")))
            return true;
    }
    return xml_is(resource->parent, "group");
}

// A ban would take a running VM out of Pacemaker's sight.
static bool is_about_to_start(const struct ha_plan *plan, size_t vm)
{
    return plan->each[vm].is_wanted && plan->each[vm].active_hosts == 0;
}

// The orders are optional, so Pacemaker would start a VM ahead of one that is banned.
bool ready_delay_hold_back(struct cib *cib, const struct xml *resource, uint64_t until_s)
{
    if (resource == NULL || !resources_are_planned(cib))
        return false;
    CLEANUP_HA_PLAN struct ha_plan plan;
    ha_plan_init(&plan, cib);
    CLEANUP_FREE bool *is_late = memory_new((plan.model.vm_count + 1) * sizeof(bool));
    bool is_enough = !has_foreign_follower(cib, resource);
    is_late[ha_plan_find_vm(&plan, resource)] = true;
    for (bool has_grown = true; has_grown;) {
        has_grown = false;
        for (size_t i = 0; i < plan.model.rule_count; i++) {
            const struct model_rule *rule = &plan.model.rules[i];
            if (rule->kind != MODEL_AFTER || !is_late[rule->other] || is_late[rule->vm] ||
                !is_about_to_start(&plan, rule->vm))
                continue;
            is_late[rule->vm] = has_grown = true;
            is_enough = is_enough && !has_foreign_follower(cib, plan.resources[rule->vm]);
            if (resources_get_wait(cib, plan.resources[rule->vm]) < until_s)
                resources_set_wait(cib, plan.resources[rule->vm], until_s);
        }
    }
    return is_enough;
}

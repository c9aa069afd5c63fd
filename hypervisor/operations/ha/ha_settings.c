// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/ha/ha_settings.h"

#include "base/json.h"

static void add_rules(struct json_object *row, const struct model *model, size_t vm)
{
    for (size_t kind = 0; kind < HA_RULE_KINDS; kind++) {
        struct json_object *names = json_add_array(row, ha_rule_names[kind]);
        for (size_t i = 0; i < model->rule_count; i++) {
            const struct model_rule *rule = &model->rules[i];
            if (rule->kind == kind &&
                (rule->vm == vm || (rule->other == vm && kind != MODEL_AFTER)))
                json_append_text(names, model->vms[rule->vm == vm ? rule->other : rule->vm].name);
        }
    }
    struct json_object *hosts = json_add_array(row, "hosts");
    struct json_object *preferred = json_add_array(row, "prefer_hosts");
    for (int i = 0; i < model->host_count; i++) {
        if ((model->vms[vm].preferred_hosts & model_host_bit(i)) != 0)
            json_append_text(preferred, model->hosts[i].name);
    }
    for (int i = 0; model->vms[vm].banned_hosts != 0 && i < model->host_count; i++) {
        if ((model->vms[vm].banned_hosts & model_host_bit(i)) == 0)
            json_append_text(hosts, model->hosts[i].name);
    }
}

void ha_settings_describe(const struct cib *cib, const struct inventory *inventory, size_t vm,
                          struct json_object *row)
{
    const struct xml *resource = inventory->resources[vm];
    json_add_text(row, "priority", priority_name(cib_get(resource, CIB_META, "priority")));
    json_add_flag(row, "at_boot", resources_get_ticket(cib, resource) == NULL);
    add_rules(row, &inventory->model, vm);
    for (int name = 0; name < POLICIES; name++) {
        const char *value =
            resources_get_policy(resource, policy_action(name), policy_parameter(name));
        json_add_text(row, policy_parameter(name), value != NULL ? value : policy_default(name));
    }
}

struct revision ha_settings_revision(const struct cib *cib, const struct inventory *inventory,
                                     size_t vm)
{
    struct json_object *settings = json_object_new_object();
    if (inventory->resources[vm] != NULL)
        ha_settings_describe(cib, inventory, vm, settings);
    else
        json_add_flag(settings, "never",
                      resources_is_excluded(cib, inventory->directories.each[vm]));
    return revision_of_json(settings);
}

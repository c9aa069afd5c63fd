// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/ha/ha_rules.h"

#include <string.h>

#include "base/crc32c.h"
#include "base/json.h"
#include "hypervisor/errors/failure.h"

enum { ITEM_BYTES = 512 };

#define MEMBER(...)      LAYOUT_MEMBER(struct vm_rules, __VA_ARGS__)
#define RULE(name, kind) LAYOUT_NAMED(name, struct vm_rules, others[MODEL_##kind], LAYOUT_TEXTS)
#define POLICY(name, index)                                                                        \
    LAYOUT_NAMED(name, struct vm_rules, policies[POLICY_##index], LAYOUT_STRING)

const struct layout vm_rules_layout =
    LAYOUT(struct vm_rules, MEMBER(id, LAYOUT_TEXT, .is_required = true),
           MEMBER(directory, LAYOUT_STRING, .is_required = true), MEMBER(never, LAYOUT_FLAG),
           MEMBER(at_boot, LAYOUT_FLAG, .fallback = true), MEMBER(priority, LAYOUT_STRING),
           MEMBER(hosts, LAYOUT_TEXTS), RULE("after", AFTER), RULE("with", WITH),
           RULE("apart", APART), RULE("prefer_apart", PREFER_APART),
           MEMBER(prefer_hosts, LAYOUT_TEXTS), POLICY("on_isolation", ON_ISOLATION),
           POLICY("lun_loss_timeout", LUN_LOSS_TIMEOUT), POLICY("on_watchdog", ON_WATCHDOG),
           POLICY("on_panic", ON_PANIC), POLICY("max_restarts", MAX_RESTARTS),
           POLICY("restart_period", RESTART_PERIOD), POLICY("ready_delay", READY_DELAY),
           POLICY("stop_timeout", STOP_TIMEOUT), MEMBER(deleted_s, LAYOUT_NUMBER));

const struct layout ha_rules_layout =
    LAYOUT(struct ha_rules, LAYOUT_NAMED("off", struct ha_rules, is_off, LAYOUT_FLAG),
           LAYOUT_MEMBER(struct ha_rules, tolerate, LAYOUT_NUMBER, .is_required = true),
           LAYOUT_MEMBER(struct ha_rules, vms, LAYOUT_LIST, .item = &vm_rules_layout));

// --- the record ----------------------------------------------------------------------------------

void ha_record_close(struct ha_record *held)
{
    record_close(&held->record);
    layout_release(&ha_rules_layout, &held->rules);
}

bool ha_rules_load(struct ha_record *held, bool takes, struct text *why)
{
    struct record *record = &held->record;
    if (!(takes ? record_take_any : record_find)(record, &ha_records, ha_records.only_name, why))
        return false;
    if (record->value != NULL)
        return record_decode(record, &ha_rules_layout, &held->rules, why);
    held->rules = (struct ha_rules){.stored = json_folder_new_value(), .is_off = true};
    record->value = layout_write(&ha_rules_layout, &held->rules);
    return true;
}

bool ha_rules_save(struct ha_record *held, struct text *why)
{
    CLEANUP_JSON struct json_object *value = layout_write(&ha_rules_layout, &held->rules);
    return json_object_equal(value, held->record.value) ||
           record_store(&held->record, &ha_rules_layout, &held->rules, why);
}

bool ha_rules_find_preferences(bool *has_any, struct text *why)
{
    HA_RECORD(held);
    *has_any = false;
    if (!ha_rules_load(&held, false, why))
        return false;
    for (size_t i = 0; !held.rules.is_off && i < held.rules.vms.count; i++) {
        const struct vm_rules *entry = ha_rules_at(&held.rules, i);
        *has_any |= entry->prefer_hosts.count > 0 || entry->others[MODEL_PREFER_APART].count > 0;
    }
    return true;
}

struct vm_rules *ha_rules_at(const struct ha_rules *rules, size_t index)
{
    return (struct vm_rules *)rules->vms.items + index;
}

struct vm_rules *ha_rules_find(const struct ha_rules *rules, const char *id)
{
    for (size_t i = 0; i < rules->vms.count; i++) {
        if (strcmp(ha_rules_at(rules, i)->id, id) == 0)
            return ha_rules_at(rules, i);
    }
    return NULL;
}

struct vm_rules *ha_rules_enter(struct ha_rules *rules, const char *id, const char *directory)
{
    struct vm_rules *entry = ha_rules_find(rules, id);
    if (entry == NULL) {
        entry = layout_list_add(&rules->vms, &vm_rules_layout);
        text_copy(entry->id, sizeof(entry->id), id);
        entry->at_boot = true;
    }
    layout_string_set(&entry->directory, directory);
    entry->never = false;
    entry->deleted_s = 0;
    return entry;
}

void ha_rules_drop_naming(struct ha_rules *rules, enum model_rule_kind kind, const char *id)
{
    for (size_t i = 0; i < rules->vms.count; i++)
        paths_remove(&ha_rules_at(rules, i)->others[kind], id);
}

void ha_rules_remove(struct ha_rules *rules, size_t index)
{
    for (int kind = 0; kind < HA_RULE_KINDS; kind++)
        ha_rules_drop_naming(rules, kind, ha_rules_at(rules, index)->id);
    layout_list_remove(&rules->vms, &vm_rules_layout, index);
}

void ha_rules_exclude(struct ha_rules *rules, const char *id, const char *directory)
{
    const struct vm_rules *former = ha_rules_find(rules, id);
    if (former != NULL && !former->never)
        ha_rules_remove(rules, (size_t)(former - ha_rules_at(rules, 0)));
    ha_rules_enter(rules, id, directory)->never = true;
}

// --- Pacemaker's copy ----------------------------------------------------------------------------

// NULL unless the resource is a VM's, and has its ID.
static const char *find_vm_id(const struct cib *cib, const char *resource)
{
    return cib_get(xml_find(cib->resources, "primitive", "id", resource), CIB_META, RESOURCE_VM_ID);
}

void ha_rules_read(const struct cib *cib, const struct xml *resource, struct vm_rules *found)
{
    text_copy(found->id, sizeof(found->id), resources_get_key(resource));
    layout_string_set(&found->directory, cib_get(resource, CIB_PARAMETERS, "directory"));
    layout_string_set(&found->priority, priority_name(cib_get(resource, CIB_META, "priority")));
    found->at_boot = resources_get_ticket(cib, resource) == NULL;
    resources_get_hosts(cib, resource, &found->hosts);
    resources_get_preferred(resource, &found->prefer_hosts);
    for (int name = 0; name < POLICIES; name++)
        layout_string_set(
            &found->policies[name],
            resources_get_policy(resource, policy_action(name), policy_parameter(name)));
    for (const struct xml *rule = cib->constraints->first; rule != NULL; rule = rule->next) {
        enum model_rule_kind kind;
        const char *one, *other;
        if (resources_read_rule(rule, &kind, &one, &other) && xml_has(resource, "id", one) &&
            (other = find_vm_id(cib, other)) != NULL && !paths_have(&found->others[kind], other))
            paths_add(&found->others[kind], other);
    }
}

static uint32_t digest_item(const struct vm_rules *entry, const char *name, const char *value)
{
    TEXT(item, ITEM_BYTES);
    text_add(&item, "%s %s %s", entry->id, name, value);
    return crc32c(0, item.bytes, item.length);
}

uint32_t ha_rules_digest(const struct vm_rules *entry)
{
    const char *priority = priority_name(entry->priority);
    uint32_t sum = entry->at_boot ? 0 : digest_item(entry, "at_boot", "no");
    if (strcmp(priority, priority_name(NULL)) != 0)
        sum += digest_item(entry, "priority", priority);
    for (size_t i = 0; i < entry->hosts.count; i++)
        sum += digest_item(entry, "hosts", entry->hosts.each[i]);
    for (size_t i = 0; i < entry->prefer_hosts.count; i++)
        sum += digest_item(entry, "prefer_hosts", entry->prefer_hosts.each[i]);
    for (int kind = 0; kind < HA_RULE_KINDS; kind++) {
        for (size_t i = 0; i < entry->others[kind].count; i++)
            sum += digest_item(entry, ha_rule_names[kind], entry->others[kind].each[i]);
    }
    for (int name = 0; name < POLICIES; name++) {
        TEXT(plain, ITEM_BYTES);
        if (!policy_is_default(name, entry->policies[name], &plain))
            sum += digest_item(entry, policy_parameter(name), plain.bytes);
    }
    return sum;
}

uint32_t ha_rules_digest_resource(const struct cib *cib, const struct xml *resource)
{
    struct vm_rules found = {.stored = NULL};
    ha_rules_read(cib, resource, &found);
    uint32_t digest = ha_rules_digest(&found);
    layout_release(&vm_rules_layout, &found);
    return digest;
}

void ha_rules_sign(struct cib *cib)
{
    for (struct xml *resource = NULL; (resource = resources_next_vm(cib, resource)) != NULL;) {
        uint32_t digest = ha_rules_digest_resource(cib, resource);
        if (digest != resources_get_number(resource, RESOURCE_RULES))
            resources_set_number(cib, resource, RESOURCE_RULES, digest);
    }
}

static void remove_rules(const struct ha_rules *rules, struct cib *cib)
{
    for (struct xml *rule = cib->constraints->first, *next; rule != NULL; rule = next) {
        enum model_rule_kind kind;
        const char *one, *other;
        next = rule->next;
        if (!resources_read_rule(rule, &kind, &one, &other) ||
            (other = find_vm_id(cib, other)) == NULL || (one = find_vm_id(cib, one)) == NULL)
            continue;
        const struct vm_rules *entry = ha_rules_find(rules, one);
        if (entry == NULL || !paths_have(&entry->others[kind], other))
            cib_remove(cib, rule);
    }
}

// An administrator's constraint may stand for a rule, under another id.
static void add_rules(const struct vm_rules *entry, struct cib *cib)
{
    const struct xml *resource = resources_find_vm(cib, entry->id);
    struct vm_rules found = {.stored = NULL};
    if (resource == NULL)
        return;
    ha_rules_read(cib, resource, &found);
    for (int kind = 0; kind < HA_RULE_KINDS; kind++) {
        for (size_t i = 0; i < entry->others[kind].count; i++) {
            const struct xml *other = resources_find_vm(cib, entry->others[kind].each[i]);
            if (other != NULL && !paths_have(&found.others[kind], entry->others[kind].each[i]))
                resources_add_rule(cib, resource, kind, other);
        }
    }
    layout_release(&vm_rules_layout, &found);
}

static bool set_own(const struct vm_rules *entry, struct cib *cib, struct xml *resource,
                    struct text *why)
{
    cib_set(cib, resource, CIB_META, "priority", priority_number(entry->priority));
    resources_set_ticket(cib, resource, !entry->at_boot);
    resources_set_hosts(cib, resource, &entry->hosts);
    resources_set_preferred(cib, resource, &entry->prefer_hosts);
    for (int name = 0; name < POLICIES; name++) {
        if (!resources_set_policy(cib, resource, policy_action(name), policy_parameter(name),
                                  entry->policies[name]) &&
            entry->policies[name] != NULL)
            return failure(why, CODE_SETTING,
                           "--%s needs the operation %s, which the resource lacks",
                           policy_option(name), policy_action(name));
    }
    return true;
}

// A VM's own settings wait for its turn, because a list of hosts makes Pacemaker migrate it, and
// its ticket must be granted. The rules between VMs mean nothing to Pacemaker (rule 81).
bool ha_rules_derive(const struct ha_rules *rules, struct cib *cib, struct xml *resource,
                     struct text *why)
{
    const struct vm_rules *own = ha_rules_find(rules, resources_get_key(resource));
    if (own != NULL && !set_own(own, cib, resource, why))
        return false;
    remove_rules(rules, cib);
    for (size_t i = 0; i < rules->vms.count; i++)
        add_rules(ha_rules_at(rules, i), cib);
    ha_rules_sign(cib);
    return true;
}

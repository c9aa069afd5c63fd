// SPDX-License-Identifier: Apache-2.0
// Releases up to 0.4.0 have the rules only in Pacemaker, and a host of theirs still changes them
// there. A resource whose settings do not match its digest has been changed in that way.
#include <string.h>

#include "base/host/clock.h"
#include "hypervisor/manage/ha/ha_rules.h"
#include "hypervisor/manage/ha/resource_owner.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/trash/trash.h"

// The trash is emptied late while no service runs.
enum { RETIRED_S = 4 * TRASH_KEEP_S };

// Pacemaker cannot have a rule that names a VM without a resource, so such a rule stays.
static void replace(struct vm_rules *entry, const struct cib *cib, const struct xml *resource)
{
    struct vm_rules former = *entry;
    *entry = (struct vm_rules){.stored = former.stored};
    ha_rules_read(cib, resource, entry);
    for (int kind = 0; kind < HA_RULE_KINDS; kind++) {
        for (size_t i = 0; i < former.others[kind].count; i++) {
            if (resources_find_vm(cib, former.others[kind].each[i]) == NULL)
                paths_add(&entry->others[kind], former.others[kind].each[i]);
        }
    }
    former.stored = NULL;
    layout_release(&vm_rules_layout, &former);
}

// Such a VM needs an entry, by which it gets its resource back.
static bool is_named(const struct cib *cib, const struct xml *resource)
{
    const char *id = xml_get(resource, "id");
    return xml_find(cib->constraints, "rsc_order", "first", id) != NULL ||
           xml_find(cib->constraints, "rsc_colocation", "with-rsc", id) != NULL;
}

static void take_resource(struct ha_rules *rules, const struct cib *cib, const struct xml *resource)
{
    const char *id = cib_get(resource, CIB_META, RESOURCE_VM_ID);
    uint32_t digest = ha_rules_digest_resource(cib, resource);
    bool is_known = id != NULL && ha_rules_find(rules, id) != NULL;
    if (id == NULL || (!is_known && digest == 0 && !is_named(cib, resource)))
        return;
    struct vm_rules *entry =
        ha_rules_enter(rules, id, cib_get(resource, CIB_PARAMETERS, "directory"));
    if (!is_known || digest != resources_get_number(resource, RESOURCE_RULES))
        replace(entry, cib, resource);
}

static bool take_exclusion(struct ha_rules *rules, const struct cib *cib, const char *directory,
                           struct text *why)
{
    struct persistent_id id;
    if (!resources_is_excluded(cib, directory))
        return true;
    if (!vm_id_read_directory(directory, &id, why))
        return false;
    if (resources_find_vm(cib, id.text) == NULL)
        ha_rules_exclude(rules, id.text, directory);
    return true;
}

uint64_t ha_rules_tolerance(const struct ha_rules *rules, const struct cib *cib)
{
    int found = resources_get_tolerance(cib);
    return resources_are_derived(cib) || found > 0 ? (uint64_t)found : rules->tolerate;
}

bool ha_rules_take_over(struct ha_record *held, struct cib *cib, const char *directory,
                        struct text *why)
{
    CLEANUP_PATHS struct paths directories = {.count = 0};
    struct ha_rules *rules = &held->rules;
    rules->is_off = !resources_are_enabled(cib);
    rules->tolerate = ha_rules_tolerance(rules, cib);
    for (struct xml *resource = NULL; (resource = resources_next_vm(cib, resource)) != NULL;) {
        if (cib_get(resource, CIB_META, RESOURCE_VM_ID) == NULL)
            resource_owner_follow(cib, resource);
    }
    for (const struct xml *resource = NULL; (resource = resources_next_vm(cib, resource)) != NULL;)
        take_resource(rules, cib, resource);
    if (directory != NULL)
        paths_add(&directories, directory);
    else if (!rules->is_off && !vm_names_list(NULL, &directories, why))
        return false;
    for (size_t i = 0; i < directories.count; i++) {
        if (!take_exclusion(rules, cib, directories.each[i], why))
            return false;
    }
    ha_rules_sign(cib);
    return held->record.lock < 0 || (ha_rules_save(held, why) && cib_commit(cib, why));
}

bool ha_rules_retire(const char *id, const char *directory, struct text *why)
{
    HA_RECORD(held);
    CLEANUP_CIB struct cib cib = {.root = NULL};
    uint64_t now_s = clock_now_s(CLOCK_REALTIME);
    if (!ha_rules_load(&held, true, why) || !cib_read(&cib, why) ||
        !ha_rules_take_over(&held, &cib, directory, why))
        return false;
    for (size_t i = held.rules.vms.count; i-- > 0;) {
        struct vm_rules *entry = ha_rules_at(&held.rules, i);
        if (strcmp(entry->id, id) == 0)
            entry->deleted_s = now_s;
        if (entry->deleted_s != 0 && entry->deleted_s + RETIRED_S <= now_s)
            ha_rules_remove(&held.rules, i);
    }
    return ha_rules_save(&held, why);
}

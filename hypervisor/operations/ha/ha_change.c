// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/ha/ha_change.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/plural.h"
#include "fs/protocol/promises/abilities.h"
#include "fs/protocol/promises/promise.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/ha/ha_rules.h"
#include "hypervisor/manage/ha/resource_owner.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/manage/placement/rules.h"
#include "hypervisor/operations/ha/ha_checks.h"
#include "hypervisor/operations/ha/preferences.h"
#include "hypervisor/operations/power/migration.h"
#include "hypervisor/store/locks.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm_labels.h"

enum { VALUE_BYTES = 32, WHY_BYTES = 2 * PATH_MAX };

struct change {
    const struct vm *vm;
    const struct ha_wish *wish;
    const struct remarks *remarks;
    struct persistent_id id;
    struct ha_record *held;
    struct protection protection;
    struct inventory *inventory;
};

// The items of a list, without blanks around them. "none" gives no item.
static bool read_list(const struct paths *given, const char *option, struct paths *items,
                      struct text *why)
{
    bool has_none = false;
    for (size_t i = 0; i < given->count; i++) {
        char *all = strdup(given->each[i]);
        for (char *rest = all, *item; (item = strsep(&rest, ",")) != NULL;) {
            item += strspn(item, " \t");
            for (size_t end = strlen(item); end > 0 && strchr(" \t\r\n", item[end - 1]); end--)
                item[end - 1] = '\0';
            if (policy_find_word(item, (const char *[]){"none", NULL}) == 0)
                has_none = true;
            else if (*item != '\0')
                paths_add(items, item);
        }
        free(all);
    }
    if (has_none == (items->count > 0))
        text_fail(why, CODE_SETTING, "--%s takes names separated by commas, or none", option);
    return has_none != (items->count > 0);
}

// --- values --------------------------------------------------------------------------------------

static struct vm_rules *own_entry(const struct change *change)
{
    return ha_rules_enter(&change->held->rules, change->id.text, change->vm->directory);
}

static bool set_policies(struct change *change, struct text *why)
{
    for (int name = 0; name < POLICIES; name++) {
        const char *given = change->wish->policies[name];
        uint64_t value;
        TEXT(plain, VALUE_BYTES);
        if (given == NULL)
            continue;
        if (!policy_parse(name, *given != '\0' ? given : " ", &value, why))
            return false;
        policy_format(name, value, &plain);
        layout_string_set(&own_entry(change)->policies[name], plain.bytes);
    }
    return true;
}

static bool set_priority(struct change *change, struct text *why)
{
    const char *given = change->wish->priority;
    if (given == NULL)
        return true;
    if (priority_number(given) == given)
        return failure(why, CODE_SETTING,
                       "invalid priority '%.60s': give lowest, low, normal, high or highest",
                       given);
    layout_string_set(&own_entry(change)->priority, priority_name(given));
    return true;
}

static bool set_boot(struct change *change, struct text *why)
{
    const char *given = change->wish->at_boot;
    if (given == NULL)
        return true;
    int index =
        policy_find_word(given, (const char *[]){"yes", "no", "on", "off", "true", "false", NULL});
    if (index < 0)
        text_fail(why, CODE_SETTING, "invalid at-boot '%.60s': give yes or no", given);
    else
        own_entry(change)->at_boot = index % 2 == 0;
    return index >= 0;
}

// --- rules ---------------------------------------------------------------------------------------

// The other VM gets a resource and an entry if it has none yet.
static const struct vm_rules *find_other(struct change *change, const char *name, struct text *why)
{
    CLEANUP_FREE struct vm *other = memory_new(sizeof(*other));
    struct protection *protection = &change->protection;
    struct xml *own = protection->resource;
    const struct vm_rules *found = NULL;
    struct persistent_id id;
    char directory[PATH_MAX];
    if (!vm_name_resolve(name, NULL, directory, why) || !vm_load(other, directory, why))
        return NULL;
    protection->resource = resource_owner_find(&protection->cib, other);
    if (protection->resource == own)
        text_fail(why, CODE_SETTING, "a rule of %s cannot name %s itself", other->name,
                  other->name);
    else if (protection->resource == NULL &&
             resources_is_excluded(&protection->cib, other->directory))
        text_fail(why, CODE_SETTING,
                  "%s is excluded from high availability, so no rule can name it", other->name);
    else if (vm_id_read(other, &id, why) && protection_add(protection, other, why))
        found = ha_rules_enter(&change->held->rules, id.text, other->directory);
    protection->resource = own;
    vm_unload(other);
    return found;
}

static bool set_rules(struct change *change, enum model_rule_kind kind, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    if (change->wish->rules[kind].count == 0)
        return true;
    if (!read_list(&change->wish->rules[kind], ha_rule_options[kind], &names, why))
        return false;
    paths_deinit(&own_entry(change)->others[kind]);
    if (names.count == 0 && kind != MODEL_AFTER)
        ha_rules_drop_naming(&change->held->rules, kind, change->id.text);
    for (size_t i = 0; i < names.count; i++) {
        const struct vm_rules *other = find_other(change, names.each[i], why);
        if (other == NULL)
            return false;
        struct paths *ids = &own_entry(change)->others[kind];
        if (!paths_have(ids, other->id) &&
            (kind == MODEL_AFTER || !paths_have(&other->others[kind], change->id.text)))
            paths_add(ids, other->id);
    }
    return true;
}

static bool set_hosts(const struct change *change, const struct paths *wished, const char *option,
                      struct paths *hosts, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    if (wished->count == 0)
        return true;
    if (!read_list(wished, option, &names, why))
        return false;
    paths_deinit(hosts);
    for (size_t i = 0; i < names.count; i++) {
        int host = inventory_find_host(change->inventory, names.each[i], why);
        if (host == MODEL_NOWHERE)
            return false;
        paths_add(hosts, change->inventory->model.hosts[host].name);
    }
    return true;
}

// --- making the rules true -----------------------------------------------------------------------

// The migrations come before the commit, so that a rule that cannot be made true is not set. After
// a failure, the agents report those that were made.
static bool obey_rules(struct change *change, size_t vm, struct text *why)
{
    if (change->inventory->model.vms[vm].host == MODEL_NOWHERE)
        return true;
    int host = rules_find_home(&change->inventory->model, vm, why);
    if (host == MODEL_NOWHERE)
        return failure(why, code_or(why, CODE_HA), "%s; nothing was changed", why->bytes);
    const struct migration migration = {.wish = {.fits_engine = true, .tell = change->wish->tell},
                                        .remarks = change->remarks};
    if (migration_gather_group(change->inventory, &change->protection.cib, vm, host, &migration,
                               why))
        return true;
    failure_remark(why, CODE_HA, change->remarks);
    return failure(why, CODE_HA, "no setting was changed");
}

static bool commit(struct change *change, size_t vm, struct text *why)
{
    TEXT(delay, WHY_BYTES);
    struct inventory *inventory = change->inventory;
    struct cib *cib = &change->protection.cib;
    const char *ticket = resources_get_ticket(cib, change->protection.resource);
    bool runs = inventory->model.vms[vm].host != MODEL_NOWHERE;
    if (ticket != NULL && runs && !protection_grant_ticket(ticket, why))
        return failure_or(why, CODE_HA);
    if (runs && protection_is_outdated(cib, change->protection.resource))
        inventory->has_moved[vm] = true;
    if (!ha_rules_save(change->held, why) ||
        !migration_announce(inventory, cib, change->remarks, why))
        return failure_or(why, CODE_HA);
    run_record_set_protected(change->vm, true);
    if (runs && resources_wants_running(cib, change->protection.resource) &&
        !protection_await(change->protection.resource,
                          inventory->model.hosts[inventory->model.vms[vm].host].name, &delay))
        remark_problem(change->remarks, "%s: %s", change->vm->name, delay.bytes);
    return true;
}

// --- the change ----------------------------------------------------------------------------------

static bool has_preferences(const struct ha_wish *wish)
{
    return wish->prefer_hosts.count > 0 || wish->rules[MODEL_PREFER_APART].count > 0;
}

static bool has_settings(const struct ha_wish *wish)
{
    bool has = wish->priority != NULL || wish->at_boot != NULL || wish->hosts.count > 0 ||
               has_preferences(wish);
    for (int kind = 0; kind < HA_RULE_KINDS; kind++)
        has = has || wish->rules[kind].count > 0;
    for (int name = 0; name < POLICIES; name++)
        has = has || wish->policies[name] != NULL;
    return has;
}

static bool exclude(struct change *change, struct text *why)
{
    if (has_settings(change->wish))
        return failure(why, CODE_USAGE,
                       "--never takes the VM out of Pacemaker, so it takes no other option");
    TEXT(record, NAME_MAX);
    protection_name_exclusion(change->vm, &record);
    resources_set_exclusion(&change->protection.cib, change->vm->directory, record.bytes);
    ha_rules_exclude(&change->held->rules, change->id.text, change->vm->directory);
    if (!ha_rules_save(change->held, why) || !protection_remove(&change->protection, why))
        return failure_or(why, CODE_HA);
    run_record_set_protected(change->vm, false);
    return true;
}

static bool apply(struct change *change, struct text *why)
{
    struct cib *cib = &change->protection.cib;
    if (!protection_add(&change->protection, change->vm, why))
        return failure(why, code_or(why, CODE_HA), "cannot protect %s: %s", change->vm->name,
                       why->bytes);
    CLEANUP_JSON struct json_object *base =
        change->wish->base != NULL ? layout_write(&vm_rules_layout, change->wish->base) : NULL;
    if ((base != NULL && !layout_read(&vm_rules_layout, base, own_entry(change), why)) ||
        !set_policies(change, why) || !set_priority(change, why) || !set_boot(change, why))
        return failure(why, CODE_USAGE, "%s", why->bytes);
    if (has_preferences(change->wish) && !ha_check_upgraded(cib, why))
        return false;
    for (int kind = 0; kind < HA_RULE_KINDS; kind++) {
        if (!set_rules(change, kind, why))
            return failure_or(why, CODE_HA);
    }
    change->inventory = inventory_read(cib, &(struct inventory_wish){.directory = NULL}, why);
    if (change->inventory == NULL ||
        !set_hosts(change, &change->wish->hosts, "hosts", &own_entry(change)->hosts, why) ||
        !set_hosts(change, &change->wish->prefer_hosts, "prefer-hosts",
                   &own_entry(change)->prefer_hosts, why) ||
        !ha_rules_derive(&change->held->rules, cib, change->protection.resource, why))
        return failure_or(why, CODE_HA);
    inventory_follow(change->inventory, cib);
    const struct model *model = &change->inventory->model;
    size_t vm = inventory_find_vm(change->inventory, change->vm->directory);
    if (!rules_check(model, vm, why))
        return failure(why, CODE_RULE, "the rules contradict each other: %s; nothing was changed",
                       why->bytes);
    if (!obey_rules(change, vm, why) || !commit(change, vm, why))
        return false;
    TEXT(shortage, WHY_BYTES);
    int tolerance = resources_get_tolerance(cib);
    if (!admission_check(model, tolerance, &shortage))
        remark_problem(change->remarks, "the cluster does not tolerate %d failed host%s: %s",
                       tolerance, plural_s((uint64_t)tolerance), shortage.bytes);
    return true;
}

static bool check_revision(const struct change *change, struct text *why)
{
    const struct cib *cib = &change->protection.cib;
    const char *directory = change->vm->directory;
    if (change->wish->revision == NULL)
        return true;
    CLEANUP_INVENTORY struct inventory *inventory =
        inventory_read(cib, &(struct inventory_wish){.directory = directory}, why);
    return inventory != NULL &&
           revision_check(
               change->wish->revision,
               ha_settings_revision(cib, inventory, inventory_find_vm(inventory, directory)),
               "the HA settings", change->vm->name, why);
}

static bool change_locked(const struct vm *vm, const struct ha_wish *wish,
                          const struct remarks *remarks, struct text *why)
{
    HA_RECORD(held);
    struct change change = {vm, wish, .remarks = remarks, .held = &held};
    struct cib *cib = &change.protection.cib;
    STORE_LOCK(lock);
    bool is_done =
        (wish->is_never || vm_check_no_template(vm, why)) &&
        protection_open(&change.protection, vm, why) && (cib->root != NULL || cib_read(cib, why)) &&
        ha_check_enabled(cib, why) && vm_id_read(vm, &change.id, why) &&
        store_lock_take(&lock, STORE_LOCK_PLACEMENT, why) && ha_rules_load(&held, true, why) &&
        protection_reopen(&change.protection, vm, why) && ha_check_enabled(cib, why) &&
        check_revision(&change, why) && protection_claim(&change.protection, vm, why) &&
        ha_rules_take_over(&held, cib, vm->directory, why) &&
        (wish->is_never ? exclude : apply)(&change, why);
    inventory_free(change.inventory);
    protection_close(&change.protection);
    return is_done;
}

bool ha_change(const struct vm *vm, const struct ha_wish *wish, const struct remarks *remarks,
               struct text *why)
{
    TEXT(warning, WHY_BYTES);
    if (!change_locked(vm, wish, remarks, why))
        return failure_or(why, CODE_HA);
    if (!wish->is_never && !promise_is_kept(ABILITY_HA, NULL, &warning))
        remark_problem(remarks, "%s", warning.bytes);
    TEXT(unmet, WHY_BYTES);
    if (has_preferences(wish) && !preferences_follow(remarks, &unmet))
        remark_problem(remarks, "%s", unmet.bytes);
    return true;
}

void ha_wish_release(struct ha_wish *wish)
{
    for (int kind = 0; kind < HA_RULE_KINDS; kind++)
        paths_deinit(&wish->rules[kind]);
    paths_deinit(&wish->hosts);
    paths_deinit(&wish->prefer_hosts);
}

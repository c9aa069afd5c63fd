// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/settings/saved_protection.h"

#include <ctype.h>
#include <string.h>

#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/ha/ha_rules.h"
#include "hypervisor/manage/ha/ha_update.h"
#include "hypervisor/operations/ha/ha_change.h"
#include "hypervisor/operations/ha/ha_switch.h"
#include "hypervisor/operations/ha/overcommit_change.h"
#include "hypervisor/operations/subcommand.h"
#include "hypervisor/store/store.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/status/run_record.h"

#define SUBJECT "high availability"

enum { NUMBER_BYTES = 40 };

// --- as it is now --------------------------------------------------------------------------------

static bool check_none_protected(const struct text *cause, struct text *why)
{
    static struct vm vm;
    CLEANUP_PATHS struct paths directories = {.count = 0};
    if (!vm_names_list(NULL, &directories, why))
        return false;
    for (size_t i = 0; i < directories.count; i++) {
        TEXT(ignored, 1); // it has just been deleted
        if (!vm_find(&vm, directories.each[i], &ignored) || !run_record_is_protected(&vm))
            continue;
        text_fail(why, cause->code,
                  "%s is protected by high availability, but %s; use another host, or --no-ha",
                  vm.name, cause->bytes);
        return false;
    }
    return true;
}

// `cib` stays unread if Pacemaker does not run here and is not needed.
static bool read_rules(struct ha_record *held, bool takes, struct cib *cib, struct text *why)
{
    TEXT(cause, STORE_PROBLEM_BYTES);
    if (!ha_rules_load(held, takes, why))
        return false;
    if (cib_read(cib, &cause))
        return ha_rules_take_over(held, cib, NULL, why);
    return check_none_protected(&cause, why);
}

// It lists the VMs with the defaults too, so that a restore undoes their later changes.
bool saved_protection_collect(struct json_object *saved, struct text *why)
{
    HA_RECORD(held);
    CLEANUP_CIB struct cib cib = {.root = NULL};
    struct ha_rules *rules = &held.rules;
    if (!read_rules(&held, false, &cib, why))
        return false;
    if (rules->is_off)
        return true;
    for (struct xml *vm = NULL; cib.root != NULL && (vm = resources_next_vm(&cib, vm)) != NULL;) {
        if (cib_get(vm, CIB_META, RESOURCE_VM_ID) != NULL)
            ha_rules_enter(rules, resources_get_key(vm), cib_get(vm, CIB_PARAMETERS, "directory"));
    }
    for (size_t i = rules->vms.count; i-- > 0;) {
        if (ha_rules_at(rules, i)->deleted_s != 0)
            ha_rules_remove(rules, i);
    }
    json_object_object_add(saved, "ha", layout_write(&ha_rules_layout, rules));
    return true;
}

bool saved_protection_check(struct json_object *saved, struct text *problem)
{
    HA_RECORD(file);
    struct json_object *all = json_object_object_get(saved, "ha");
    return all == NULL || (saved_entries_check(json_object_object_get(all, "vms"), "HA setting",
                                               &(struct saved_member){0}, problem) &&
                           (layout_read(&ha_rules_layout, all, &file.rules, problem) ||
                            failure(problem, CODE_SETTINGS, "in its \"ha\", %s", problem->bytes)));
}

// --- giving VMs their rules ----------------------------------------------------------------------

static bool run(struct restoring *restoring, struct subcommand subcommand, struct text *why)
{
    TEXT(warning, STORE_WHY_BYTES);
    text_add(&warning, "warning: ");
    size_t label = warning.length;
    subcommand.problems = &warning;
    if (!subcommand_run(&subcommand, why))
        return false;
    if (warning.length > label)
        restoring_warn(restoring, warning.bytes);
    return true;
}

static bool switch_on(struct vm *none, void *tolerance, const struct remarks *remarks,
                      struct text *why)
{
    (void)none;
    return ha_enable(tolerance, remarks, why);
}

// The values are also wished, so that they are checked. A priority may be an administrator's
// number.
static bool change(struct vm *vm, void *context, const struct remarks *remarks, struct text *why)
{
    const struct vm_rules *entry = context;
    const char *priority = priority_name(entry->priority);
    struct ha_wish wish = {
        .base = entry, .priority = isalpha(*priority) ? priority : NULL, .hosts = entry->hosts};
    for (int name = 0; name < POLICIES; name++)
        wish.policies[name] = entry->policies[name];
    return ha_change(vm, entry->never ? &(struct ha_wish){.is_never = true} : &wish, remarks, why);
}

// A rule can contradict one that a later entry replaces. So those that fail are tried again for as
// long as another has succeeded.
static void set_all(struct ha_rules *changes, struct restoring *restoring)
{
    for (bool has_progress = true, is_last = false; !is_last;) {
        is_last = !has_progress;
        has_progress = false;
        for (size_t i = changes->vms.count; i-- > 0;) {
            struct vm_rules *entry = ha_rules_at(changes, i);
            TEXT(subject, 2 * PATH_MAX);
            TEXT(why, STORE_WHY_BYTES);
            text_add(&subject, "the HA settings of %s", entry->directory);
            if (run(restoring,
                    (struct subcommand){"ha set", entry->id, .work = change, .context = entry},
                    &why)) {
                restoring_say(restoring, "restored %s", subject.bytes);
                layout_list_remove(&changes->vms, &vm_rules_layout, i);
                has_progress = true;
            } else if (is_last) {
                restoring_fail(restoring, subject.bytes, &why);
            }
        }
    }
}

// Whether Pacemaker lacks what the entry says. The entry gets its VM's directory of now; if there
// is none, it has said why the entry is left out.
static bool is_due(struct vm_rules *entry, const struct cib *cib, struct restoring *restoring)
{
    const struct xml *resource = resources_find_vm(cib, entry->id);
    char directory[PATH_MAX];
    TEXT(subject, 2 * PATH_MAX);
    text_add(&subject, "the HA settings of %s", entry->directory);
    if (!restoring_locate(restoring, entry->id, entry->directory, subject.bytes, directory))
        return false;
    layout_string_set(&entry->directory, directory);
    return resource == NULL
               ? !entry->never || !resources_is_excluded(cib, directory)
               : entry->never || ha_rules_digest(entry) != ha_rules_digest_resource(cib, resource);
}

// --- from the store ------------------------------------------------------------------------------

void saved_protection_apply(const char *id, struct restoring *restoring)
{
    HA_RECORD(held);
    CLEANUP_CIB struct cib cib = {.root = NULL};
    struct ha_rules *rules = &held.rules;
    TEXT(why, STORE_WHY_BYTES);
    bool is_read = ha_rules_load(&held, false, &why);
    if (is_read &&
        (id != NULL ? ha_rules_find(rules, id) == NULL : rules->is_off && !cib_read(&cib, &why)))
        return;
    ha_record_close(&held);
    cib_release(&cib);
    is_read = is_read && read_rules(&held, true, &cib, &why);
    if (is_read && id != NULL && ha_rules_find(rules, id) != NULL)
        ha_rules_find(rules, id)->deleted_s = 0;
    if (!is_read || !ha_rules_save(&held, &why) ||
        (cib.root == NULL && !rules->is_off && !cib_read(&cib, &why))) {
        restoring_fail(restoring, SUBJECT, &why);
        return;
    }
    record_close(&held.record); // each change takes it again
    for (size_t i = rules->vms.count; i-- > 0;) {
        struct vm_rules *entry = ha_rules_at(rules, i);
        if (rules->is_off || entry->deleted_s != 0 || (id != NULL && strcmp(id, entry->id) != 0) ||
            !is_due(entry, &cib, restoring))
            layout_list_remove(&rules->vms, &vm_rules_layout, i);
    }
    set_all(rules, restoring);
}

static bool apply_all(const struct remarks *remarks, struct text *why)
{
    struct restoring restoring = {.remarks = remarks};
    saved_protection_apply(NULL, &restoring);
    return restoring_end(&restoring, why) ||
           failure(why, code_or(why, CODE_HA),
                   SUBJECT " is enabled, but without all of its rules: %s; remove the cause, and "
                           "run `lunvm ha enable` again",
                   why->bytes);
}

bool ha_resume(const char *tolerance, const struct remarks *remarks, struct text *why)
{
    return ha_enable(tolerance, remarks, why) && overcommit_follow(why) && apply_all(remarks, why);
}

static void mark_derived(struct cib *cib, void *rules)
{
    if (resources_are_planned(cib))
        resources_set_derived(cib, ha_rules_tolerance(rules, cib));
}

bool ha_convert(const struct remarks *remarks, struct text *why)
{
    HA_RECORD(held);
    CLEANUP_CIB struct cib cib = {.root = NULL};
    TEXT(ignored, 1); // most hosts have no Pacemaker, and the service asks again
    if (!cib_read_excerpt(&cib, "", NULL, &ignored) || !resources_are_enabled(&cib) ||
        resources_are_derived(&cib))
        return true;
    bool is_planned = resources_are_planned(&cib);
    cib_release(&cib);
    if ((!is_planned && !ha_enable(NULL, remarks, why)) || !read_rules(&held, true, &cib, why) ||
        !ha_update(mark_derived, &held.rules, why))
        return false;
    ha_record_close(&held);
    return apply_all(remarks, why);
}

// --- from a file ---------------------------------------------------------------------------------

// Release 0.4.0 has saved every default, and each "with" and "apart" for both VMs.
static void tidy(struct vm_rules *entry, const struct ha_rules *file, const struct ha_rules *now,
                 const struct restoring *restoring)
{
    const struct vm_rules *present = ha_rules_find(now, entry->id);
    for (int name = 0; name < POLICIES; name++) {
        TEXT(plain, NUMBER_BYTES);
        if (policy_is_default(name, entry->policies[name], &plain))
            layout_string_set(&entry->policies[name], NULL);
    }
    for (int kind = 0; kind < HA_RULE_KINDS; kind++) {
        for (size_t i = entry->others[kind].count; i-- > 0;) {
            const char *id = entry->others[kind].each[i];
            const struct vm_rules *other = ha_rules_find(file, id);
            char directory[PATH_MAX];
            TEXT(why, 1); // for any other cause the rule stays
            if (!vm_id_find(id, NULL, directory, &why) && why.code == CODE_NO_VM)
                restoring_say(restoring, "left out the rule '%s' of %s: no VM has the ID %.40s now",
                              ha_rule_names[kind], entry->directory, id);
            if (why.code == CODE_NO_VM ||
                (kind != MODEL_AFTER && other != NULL &&
                 paths_have(&other->others[kind], entry->id) &&
                 (present == NULL || !paths_have(&present->others[kind], id))))
                paths_remove(&entry->others[kind], id);
        }
    }
}

static bool enable(struct restoring *restoring, struct text *why)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    if (!cib_read(&cib, why) || resources_are_enabled(&cib))
        return cib.root != NULL;
    if (!run(restoring, (struct subcommand){"ha enable", .work = switch_on}, why))
        return false;
    restoring_say(restoring, "enabled " SUBJECT);
    return true;
}

static void set_tolerance(uint64_t hosts, struct restoring *restoring)
{
    TEXT(tolerance, NUMBER_BYTES);
    TEXT(why, STORE_WHY_BYTES);
    text_add(&tolerance, "%llu", (unsigned long long)hosts);
    if (run(restoring,
            (struct subcommand){"ha enable", .work = switch_on, .context = tolerance.bytes}, &why))
        restoring_say(restoring, "restored admission control (--tolerate=%s)", tolerance.bytes);
    else
        restoring_fail(restoring, "admission control", &why);
}

// Admission control comes last, because it counts the VMs that are to be excluded.
static void restore(struct json_object *all, struct restoring *restoring)
{
    HA_RECORD(file);
    HA_RECORD(now);
    CLEANUP_CIB struct cib cib = {.root = NULL};
    TEXT(why, STORE_WHY_BYTES);
    if (!layout_read(&ha_rules_layout, all, &file.rules, &why) || !enable(restoring, &why) ||
        !ha_rules_load(&now, false, &why) || !cib_read(&cib, &why) ||
        !ha_rules_take_over(&now, &cib, NULL, &why)) {
        restoring_fail(restoring, SUBJECT, &why);
        return;
    }
    for (size_t i = 0; i < file.rules.vms.count; i++)
        tidy(ha_rules_at(&file.rules, i), &file.rules, &now.rules, restoring);
    for (size_t i = file.rules.vms.count; i-- > 0;) {
        if (!is_due(ha_rules_at(&file.rules, i), &cib, restoring))
            layout_list_remove(&file.rules.vms, &vm_rules_layout, i);
    }
    set_all(&file.rules, restoring);
    if (file.rules.tolerate != now.rules.tolerate)
        set_tolerance(file.rules.tolerate, restoring);
}

// Stored rules may be left: those of a file that was saved while HA was off, or from before it was
// enabled here.
void saved_protection_restore(struct json_object *saved, struct restoring *restoring)
{
    unsigned failed_count = restoring->failed_count;
    if (json_object_object_get(saved, "ha") != NULL)
        restore(json_object_object_get(saved, "ha"), restoring);
    if (restoring->failed_count == failed_count)
        saved_protection_apply(NULL, restoring);
}

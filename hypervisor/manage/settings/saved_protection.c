// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/settings/saved_protection.h"

#include <string.h>

#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/ha/policy.h"
#include "hypervisor/manage/pacemaker/resources.h"
#include "hypervisor/operations/ha/ha_change.h"
#include "hypervisor/operations/ha/ha_report.h"
#include "hypervisor/operations/ha/ha_switch.h"
#include "hypervisor/operations/subcommand.h"
#include "hypervisor/store/store.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm.h"

#define SUBJECT "high availability"

enum { OTHER_MEMBERS = 4, NUMBER_BYTES = 40 };

struct members {
    struct saved_member each[OTHER_MEMBERS + HA_RULE_KINDS + POLICIES + 1];
};

static struct members list_members(void)
{
    struct members members = {{{"never", .type = json_type_boolean},
                               {"priority", .type = json_type_string},
                               {"at_boot", .type = json_type_boolean},
                               {"hosts", .type = json_type_array}}};
    struct saved_member *next = members.each + OTHER_MEMBERS;
    for (int kind = 0; kind < HA_RULE_KINDS; kind++)
        *next++ = (struct saved_member){ha_rule_names[kind], .type = json_type_array};
    for (int name = 0; name < POLICIES; name++)
        *next++ = (struct saved_member){policy_parameter(name), .type = json_type_string};
    return members;
}

static struct json_object *find_row(struct json_object *all, const char *member, const char *text)
{
    for (unsigned i = 0; i < json_count(all, "vms") && *text != '\0'; i++) {
        if (strcasecmp(json_text(json_element(all, "vms", i), member), text) == 0)
            return json_element(all, "vms", i);
    }
    return NULL;
}

// --- as it is now --------------------------------------------------------------------------------

static void add_rule(struct json_object *row, enum model_rule_kind kind, struct json_object *other)
{
    json_append_text(json_object_object_get(row, ha_rule_names[kind]), json_text(other, "id"));
}

// The status names the other VM, but two volumes can each have a VM of that name.
static void name_rules_by_id(struct json_object *status, const struct cib *cib)
{
    for (unsigned i = 0; i < json_count(status, "vms"); i++) {
        struct json_object *row = json_element(status, "vms", i);
        for (int kind = 0; kind < HA_RULE_KINDS && json_flag(row, "protected"); kind++)
            json_add_array(row, ha_rule_names[kind]);
    }
    for (const struct xml *rule = cib->constraints->first; rule != NULL; rule = rule->next) {
        enum model_rule_kind kind;
        const char *one, *other;
        if (!resources_read_rule(rule, &kind, &one, &other))
            continue;
        struct json_object *first = find_row(status, "resource", one);
        struct json_object *second = first != NULL ? find_row(status, "resource", other) : NULL;
        if (*json_text(first, "id") == '\0' || *json_text(second, "id") == '\0')
            continue;
        add_rule(first, kind, second);
        if (kind != MODEL_AFTER)
            add_rule(second, kind, first);
    }
}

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

// Without its hosts and VMs, the status has the cause as its last problem.
static bool check_whole(struct json_object *status, struct text *why)
{
    if (json_object_object_get(status, "tolerate") != NULL)
        return true;
    struct json_object *last = json_element(status, "problems", json_count(status, "problems") - 1);
    text_fail(why, CODE_HA, "cannot read the settings of " SUBJECT ": %s",
              last != NULL ? json_object_get_string(last) : "see `lunvm ha status`");
    return false;
}

// A VM that exists but cannot be loaded has no ID in the status.
static void complete_id(struct json_object *row)
{
    struct persistent_id id;
    if (*json_text(row, "id") == '\0' &&
        persistent_id_read_path(json_text(row, "directory"), &id) == 0)
        json_add_text(row, "id", id.text);
}

bool saved_protection_collect(struct json_object *saved, struct text *why)
{
    const struct members members = list_members();
    CLEANUP_CIB struct cib cib = {.root = NULL};
    TEXT(cause, STORE_PROBLEM_BYTES);
    if (!cib_read(&cib, &cause))
        return check_none_protected(&cause, why);
    if (!resources_are_enabled(&cib))
        return true;
    CLEANUP_JSON struct json_object *status = ha_report_make(why);
    if (status == NULL || !check_whole(status, why))
        return false;
    for (unsigned i = 0; i < json_count(status, "vms"); i++)
        complete_id(json_element(status, "vms", i));
    name_rules_by_id(status, &cib);
    struct json_object *all = json_add_object(saved, "ha");
    json_add_number(all, "tolerate", json_number(status, "tolerate"));
    struct json_object *entries = json_add_array(all, "vms");
    for (unsigned i = 0; i < json_count(status, "vms"); i++) {
        struct json_object *row = json_element(status, "vms", i);
        if (*json_text(row, "id") != '\0' &&
            (json_flag(row, "protected") || json_flag(row, "never")))
            json_object_array_add(entries,
                                  saved_entry_make(row, json_text(row, "id"), members.each));
    }
    return true;
}

bool saved_protection_check(struct json_object *saved, struct text *problem)
{
    const struct members members = list_members();
    struct json_object *all = json_object_object_get(saved, "ha");
    if (all != NULL &&
        !json_object_is_type(json_object_object_get(all, "tolerate"), json_type_int)) {
        text_add(problem, "its \"ha\" needs \"tolerate\" as a JSON int");
        return false;
    }
    return saved_entries_check(json_object_object_get(all, "vms"), "HA setting", members.each,
                               problem);
}

// --- restoring -----------------------------------------------------------------------------------

static void name_subject(struct json_object *entry, struct text *subject)
{
    text_add(subject, "the HA settings of %s", json_text(entry, "directory"));
}

static void drop_rules_with_missing(struct json_object *entry, const struct restoring *restoring)
{
    for (int kind = 0; kind < HA_RULE_KINDS; kind++) {
        struct json_object *ids = json_object_object_get(entry, ha_rule_names[kind]);
        for (size_t i = json_length(ids); i-- > 0;) {
            const char *id = json_object_get_string(json_at(ids, i));
            char directory[PATH_MAX];
            TEXT(why, 1); // `ha set` reports any other cause
            if (vm_id_find(id, NULL, directory, &why) || why.code != CODE_NO_VM)
                continue;
            restoring_say(restoring, "left out the rule '%s' of %s: no VM has the ID %.40s now",
                          ha_rule_names[kind], json_text(entry, "directory"), id);
            json_object_array_del_idx(ids, i, 1);
        }
    }
}

// By value, because `ha set` spells 1h as 3600s. A VM that is not protected has the defaults.
static void drop_equal_policies(struct json_object *entry, struct json_object *present)
{
    for (int name = 0; name < POLICIES; name++) {
        const char *member = policy_parameter(name);
        uint64_t wanted, found;
        TEXT(ignored, 1); // `ha set` reports it
        if (policy_parse(name, json_text(entry, member), &wanted, &ignored) &&
            policy_parse(name, json_text(present, member), &found, &ignored) && wanted == found)
            json_object_object_del(entry, member);
    }
}

// The entries that differ from the present ones, each with its VM's directory of now; the caller's.
// `missing` is NULL, or an array for those whose VMs were not found.
static struct json_object *list_changes(struct json_object *all, struct json_object *present,
                                        struct json_object *missing, struct restoring *restoring)
{
    const struct members members = list_members();
    struct json_object *changes = json_object_new_array();
    for (unsigned i = 0; i < json_count(all, "vms"); i++) {
        struct json_object *entry = json_element(all, "vms", i);
        char directory[PATH_MAX];
        TEXT(subject, 2 * PATH_MAX);
        name_subject(entry, &subject);
        if (!restoring_locate(restoring, entry, subject.bytes, directory)) {
            if (missing != NULL)
                json_object_array_add(missing, json_object_get(entry));
            continue;
        }
        json_add_text(entry, "directory", directory);
        drop_rules_with_missing(entry, restoring);
        struct json_object *found = find_row(present, "id", json_text(entry, "id"));
        drop_equal_policies(entry, found);
        if (!saved_entry_is_same(entry, found, members.each))
            json_object_array_add(changes, json_object_get(entry));
    }
    return changes;
}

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

static void read_names(struct json_object *entry, const char *member, struct paths *names)
{
    struct json_object *all = json_object_object_get(entry, member);
    if (all != NULL && json_length(all) == 0)
        paths_add(names, "none");
    for (size_t i = 0; i < json_length(all); i++)
        paths_add(names, json_object_get_string(json_at(all, i)));
}

static void read_wish(struct json_object *entry, struct ha_wish *wish)
{
    wish->priority = json_string(entry, "priority");
    if (json_object_object_get(entry, "at_boot") != NULL)
        wish->at_boot = json_flag(entry, "at_boot") ? "yes" : "no";
    read_names(entry, "hosts", &wish->hosts);
    for (int kind = 0; kind < HA_RULE_KINDS; kind++)
        read_names(entry, ha_rule_names[kind], &wish->rules[kind]);
    for (int name = 0; name < POLICIES; name++)
        wish->policies[name] = json_string(entry, policy_parameter(name));
}

static bool change(struct vm *vm, void *entry, const struct remarks *remarks, struct text *why)
{
    struct ha_wish wish = {.is_never = json_flag(entry, "never")};
    if (!wish.is_never)
        read_wish(entry, &wish);
    bool is_done = ha_change(vm, &wish, remarks, why);
    ha_wish_release(&wish);
    return is_done;
}

static bool set(struct json_object *entry, struct restoring *restoring, struct text *why)
{
    return run(
        restoring,
        (struct subcommand){"ha set", json_text(entry, "id"), .work = change, .context = entry},
        why);
}

static bool switch_on(struct vm *none, void *tolerance, const struct remarks *remarks,
                      struct text *why)
{
    (void)none;
    return ha_enable(tolerance, remarks, why);
}

// A rule can contradict one that a later entry replaces, or name a VM that is still excluded. So
// those that fail are tried again for as long as another has succeeded.
static void set_all(struct json_object *changes, struct restoring *restoring)
{
    for (bool has_progress = true, is_last = false; !is_last;) {
        is_last = !has_progress;
        has_progress = false;
        for (size_t i = 0; i < json_length(changes);) {
            struct json_object *entry = json_at(changes, i);
            TEXT(subject, 2 * PATH_MAX);
            TEXT(why, STORE_WHY_BYTES);
            name_subject(entry, &subject);
            if (set(entry, restoring, &why)) {
                restoring_say(restoring, "restored %s", subject.bytes);
                json_object_array_del_idx(changes, i, 1);
                has_progress = true;
                continue;
            }
            if (is_last)
                restoring_fail(restoring, subject.bytes, &why);
            i++;
        }
    }
}

// `now` gets the present settings.
static bool enable(struct json_object *now, struct restoring *restoring, struct text *why)
{
    if (!saved_protection_collect(now, why))
        return false;
    if (json_object_object_get(now, "ha") != NULL)
        return true;
    if (!run(restoring, (struct subcommand){"ha enable", .work = switch_on}, why))
        return false;
    restoring_say(restoring, "enabled " SUBJECT);
    return saved_protection_collect(now, why);
}

static void set_tolerance(struct json_object *all, struct restoring *restoring)
{
    TEXT(tolerance, NUMBER_BYTES);
    TEXT(why, STORE_WHY_BYTES);
    text_add(&tolerance, "%s", json_text(all, "tolerate"));
    if (run(restoring,
            (struct subcommand){"ha enable", .work = switch_on, .context = tolerance.bytes}, &why))
        restoring_say(restoring, "restored admission control (--tolerate=%s)", tolerance.bytes);
    else
        restoring_fail(restoring, "admission control", &why);
}

// Admission control comes last, because it counts the VMs that are to be excluded.
void saved_protection_restore(struct json_object *saved, struct restoring *restoring)
{
    struct json_object *all = json_object_object_get(saved, "ha");
    CLEANUP_JSON struct json_object *now = json_object_new_object();
    TEXT(why, STORE_WHY_BYTES);
    if (all == NULL)
        return;
    if (!enable(now, restoring, &why)) {
        restoring_fail(restoring, SUBJECT, &why);
        return;
    }
    struct json_object *present = json_object_object_get(now, "ha");
    CLEANUP_JSON struct json_object *changes = list_changes(all, present, NULL, restoring);
    set_all(changes, restoring);
    if (json_signed(all, "tolerate") != json_signed(present, "tolerate"))
        set_tolerance(all, restoring);
}

// --- only what was set ---------------------------------------------------------------------------

// Returns whether a setting is left. A priority that is only a number is an administrator's.
static bool drop_defaults(struct json_object *entry)
{
    const struct members members = list_members();
    int priority = policy_find_word(json_text(entry, "priority"), ha_priority_names);
    bool has_setting = false;
    drop_equal_policies(entry, NULL);
    if (priority < 0 || ha_priority_values[priority] == 0)
        json_object_object_del(entry, "priority");
    if (!json_flag(entry, "never"))
        json_object_object_del(entry, "never");
    if (json_flag(entry, "at_boot"))
        json_object_object_del(entry, "at_boot");
    for (const struct saved_member *member = members.each; member->name != NULL; member++) {
        if (member->type == json_type_array && json_count(entry, member->name) == 0)
            json_object_object_del(entry, member->name);
        has_setting |= json_object_object_get(entry, member->name) != NULL;
    }
    return has_setting;
}

static bool lists(struct json_object *ids, const char *id)
{
    for (size_t i = 0; i < json_length(ids); i++) {
        if (strcmp(json_object_get_string(json_at(ids, i)), id) == 0)
            return true;
    }
    return false;
}

// The two other kinds of rule are in both VMs' entries.
static void keep_rule_with(struct json_object *entry, const char *id)
{
    const struct members members = list_members();
    const char *after = ha_rule_names[MODEL_AFTER];
    bool is_follower = lists(json_object_object_get(entry, after), id);
    for (const struct saved_member *member = members.each; member->name != NULL; member++)
        json_object_object_del(entry, member->name);
    if (is_follower)
        json_append_text(json_add_array(entry, after), id);
}

void saved_protection_select(struct json_object *saved, const char *id)
{
    struct json_object *entries =
        json_object_object_get(json_object_object_get(saved, "ha"), "vms");
    for (size_t i = json_length(entries); i-- > 0;) {
        struct json_object *entry = json_at(entries, i);
        if (id != NULL && strcmp(json_text(entry, "id"), id) != 0)
            keep_rule_with(entry, id);
        if (!drop_defaults(entry))
            json_object_array_del_idx(entries, i, 1);
    }
}

// `present` has been selected too. Its rules are added, because `ha set` replaces all of a kind.
static void yield_to(struct json_object *entry, struct json_object *present)
{
    const struct members members = list_members();
    bool yields_all = json_flag(entry, "never") || json_flag(present, "never");
    for (const struct saved_member *member = members.each; member->name != NULL; member++) {
        struct json_object *ids = json_object_object_get(entry, member->name);
        struct json_object *others = json_object_object_get(present, member->name);
        bool is_rule = member->type == json_type_array && strcmp(member->name, "hosts") != 0;
        if (yields_all || (others != NULL && !is_rule))
            json_object_object_del(entry, member->name);
        for (size_t i = 0; is_rule && !yields_all && ids != NULL && i < json_length(others); i++) {
            if (!lists(ids, json_object_get_string(json_at(others, i))))
                json_object_array_add(ids, json_object_get(json_at(others, i)));
        }
    }
}

void saved_protection_merge(struct json_object *saved, struct restoring *restoring)
{
    struct json_object *all = json_object_object_get(saved, "ha");
    CLEANUP_JSON struct json_object *now = json_object_new_object();
    TEXT(why, STORE_WHY_BYTES);
    if (json_count(all, "vms") == 0)
        return;
    if (!saved_protection_collect(now, &why)) {
        restoring_fail(restoring, SUBJECT, &why);
        return;
    }
    struct json_object *present = json_object_object_get(now, "ha");
    if (present == NULL) {
        restoring_say(restoring, "left out the HA settings: " SUBJECT " is not enabled");
        return;
    }
    saved_protection_select(now, NULL);
    for (unsigned i = 0; i < json_count(all, "vms"); i++) {
        struct json_object *entry = json_element(all, "vms", i);
        struct json_object *found = find_row(present, "id", json_text(entry, "id"));
        if (found != NULL)
            yield_to(entry, found);
    }
    struct json_object *left = json_object_new_array();
    CLEANUP_JSON struct json_object *changes = list_changes(all, present, left, restoring);
    set_all(changes, restoring);
    for (size_t i = 0; i < json_length(changes); i++)
        json_object_array_add(left, json_object_get(json_at(changes, i)));
    json_object_object_add(all, "vms", left);
}

void saved_protection_merge_tolerance(struct json_object *saved, struct restoring *restoring)
{
    struct json_object *all = json_object_object_get(saved, "ha");
    CLEANUP_CIB struct cib cib = {.root = NULL};
    TEXT(why, STORE_WHY_BYTES);
    unsigned failed_count = restoring->failed_count;
    if (json_number(all, "tolerate") == 0)
        return;
    if (!cib_read(&cib, &why))
        restoring_fail(restoring, "admission control", &why);
    else if (resources_get_tolerance(&cib) == 0)
        set_tolerance(all, restoring);
    if (restoring->failed_count == failed_count)
        json_add_number(all, "tolerate", 0);
}

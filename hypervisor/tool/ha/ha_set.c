// SPDX-License-Identifier: Apache-2.0
// lunvm ha set. All changes are made to a copy, checked together, and committed as one.
#include <string.h>

#include "base/cleanup.h"
#include "base/plural.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/ha/policy.h"
#include "hypervisor/manage/ha/resource_owner.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/manage/placement/layout.h"
#include "hypervisor/manage/placement/rules.h"
#include "hypervisor/store/locks.h"
#include "hypervisor/tool/ha/ha_commands.h"
#include "hypervisor/tool/ha/ha_settings.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm_labels.h"

enum { VALUE_BYTES = 32, RULE_KINDS = 3 };

const char *const ha_priority_names[] = {"lowest",  "low",    "normal", "high",
                                         "highest", "medium", NULL};
const int ha_priority_values[] = {-200, -100, 0, 100, 200, 0};

static const char *const rule_options[RULE_KINDS] = {
    [MODEL_AFTER] = "after", [MODEL_WITH] = "with", [MODEL_APART] = "apart"};

struct change {
    const struct cli_call *call;
    const struct vm *vm;
    struct protection protection;
    struct inventory *inventory;
};

// The items of all uses of a list option, without blanks around them. "none" gives no item.
static bool read_list(const struct cli_call *call, const char *option, struct paths *items,
                      struct text *why)
{
    bool has_none = false;
    for (int i = 0; i < call->given_count; i++) {
        if (strcmp(call->given[i].option->name, option) != 0)
            continue;
        char *all = strdup(call->given[i].value);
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

static bool set_policies(struct change *change, struct text *why)
{
    for (int name = 0; name < POLICIES; name++) {
        const char *given = cli_value(change->call, policy_option(name));
        uint64_t value;
        TEXT(plain, VALUE_BYTES);
        if (given == NULL)
            continue;
        if (!policy_parse(name, *given != '\0' ? given : " ", &value, why))
            return false;
        policy_format(name, value, &plain);
        if (!resources_set_policy(&change->protection.cib, change->protection.resource,
                                  policy_action(name), policy_parameter(name), plain.bytes)) {
            text_fail(why, CODE_SETTING, "--%s needs the operation %s, which the resource lacks",
                      policy_option(name), policy_action(name));
            return false;
        }
    }
    return true;
}

static bool set_priority(struct change *change, struct text *why)
{
    const char *given = cli_value(change->call, "priority");
    int index = given != NULL ? policy_find_word(given, ha_priority_names) : -1;
    TEXT(number, VALUE_BYTES);
    if (given != NULL && index < 0)
        text_fail(why, CODE_SETTING,
                  "invalid priority '%.60s': give lowest, low, normal, high or highest", given);
    if (index < 0)
        return given == NULL;
    text_add(&number, "%d", ha_priority_values[index]);
    cib_set(&change->protection.cib, change->protection.resource, CIB_META, "priority",
            number.bytes);
    return true;
}

static bool set_boot(struct change *change, struct text *why)
{
    const char *given = cli_value(change->call, "at-boot");
    if (given == NULL)
        return true;
    int index =
        policy_find_word(given, (const char *[]){"yes", "no", "on", "off", "true", "false", NULL});
    if (index < 0)
        text_fail(why, CODE_SETTING, "invalid at-boot '%.60s': give yes or no", given);
    else
        resources_set_ticket(&change->protection.cib, change->protection.resource, index % 2 == 1);
    return index >= 0;
}

// --- rules ---------------------------------------------------------------------------------------

// The other VM's resource, which is added if it has none yet.
static struct xml *find_other(struct change *change, const char *name, struct text *why)
{
    static struct vm other;
    struct protection *protection = &change->protection;
    struct xml *own = protection->resource, *found = NULL;
    char directory[PATH_MAX];
    if (!vm_name_resolve(name, NULL, directory, why) || !vm_load(&other, directory, why))
        return NULL;
    protection->resource = resource_owner_find(&protection->cib, &other);
    if (protection->resource == own)
        text_fail(why, CODE_SETTING, "a rule of %s cannot name %s itself", other.name, other.name);
    else if (protection->resource == NULL &&
             resources_is_excluded(&protection->cib, other.directory))
        text_fail(why, CODE_SETTING,
                  "%s is excluded from high availability, so no rule can name it", other.name);
    else if (protection_add(protection, &other, why))
        found = protection->resource;
    protection->resource = own;
    vm_unload(&other);
    return found;
}

static bool set_rules(struct change *change, enum model_rule_kind kind, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    if (!cli_has(change->call, rule_options[kind]))
        return true;
    if (!read_list(change->call, rule_options[kind], &names, why))
        return false;
    resources_clear_rules(&change->protection.cib, change->protection.resource, kind,
                          names.count == 0);
    for (size_t i = 0; i < names.count; i++) {
        const struct xml *other = find_other(change, names.each[i], why);
        if (other == NULL)
            return false;
        resources_add_rule(&change->protection.cib, change->protection.resource, kind, other);
    }
    return true;
}

static bool set_hosts(struct change *change, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_PATHS struct paths hosts = {.count = 0};
    if (!cli_has(change->call, "hosts"))
        return true;
    if (!read_list(change->call, "hosts", &names, why))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        int host = inventory_find_host(change->inventory, names.each[i], why);
        if (host == MODEL_NOWHERE)
            return false;
        paths_add(&hosts, change->inventory->model.hosts[host].name);
    }
    resources_set_hosts(&change->protection.cib, change->protection.resource, &hosts);
    return true;
}

// --- making the rules true -----------------------------------------------------------------------

static bool is_together(const struct layout *layout, size_t vm)
{
    for (size_t other = layout->next_with[vm]; other != vm; other = layout->next_with[other]) {
        if (layout->host_of[other] != MODEL_NOWHERE &&
            layout->host_of[other] != layout->host_of[vm])
            return false;
    }
    return true;
}

// Where the VM has to go so that the new rules hold; its own host if they do.
static int find_home(const struct change *change, size_t vm, struct text *why)
{
    struct model *model = &change->inventory->model;
    struct layout layout;
    int host = model->vms[vm].host;
    const char *unusable = model->hosts[host].unusable;
    layout_init(&layout, model);
    model->hosts[host].unusable = NULL; // only the rules count for staying
    bool may_stay = layout_admits(&layout, vm, host, NULL);
    model->hosts[host].unusable = unusable;
    if (!may_stay || !is_together(&layout, vm)) {
        TEXT(objections, HA_WHY_BYTES);
        int other = layout_choose_host(&layout, vm, model_host_bit(host), &objections);
        if (other == MODEL_NOWHERE && !may_stay)
            text_fail(why, CODE_RULE, "%s would have to leave %s, but %s", model->vms[vm].name,
                      model->hosts[host].name, objections.bytes);
        host = other != MODEL_NOWHERE || !may_stay ? other : host;
    }
    layout_deinit(&layout);
    return host;
}

// The migrations come before the commit, so that a rule that cannot be made true is not set. After
// a failure, the agents report those that were made.
static int obey_rules(struct change *change, size_t vm, const struct tool_options *options)
{
    TEXT(why, HA_WHY_BYTES);
    if (change->inventory->model.vms[vm].host == MODEL_NOWHERE)
        return TOOL_EXIT_OK;
    int host = find_home(change, vm, &why);
    if (host == MODEL_NOWHERE)
        return tool_fail(code_or(&why, CODE_HA), "%s; nothing was changed", why.bytes);
    const struct migration migration = tool_migration(options, NULL);
    int status = tool_conclude(migration_gather_group(change->inventory, &change->protection.cib,
                                                      vm, host, &migration, &why),
                               CODE_HA, &why);
    return status == TOOL_EXIT_OK ? status : tool_fail(CODE_HA, "no setting was changed");
}

static int commit(struct change *change, size_t vm)
{
    struct inventory *inventory = change->inventory;
    struct cib *cib = &change->protection.cib;
    const char *ticket = resources_get_ticket(cib, change->protection.resource);
    TEXT(why, HA_WHY_BYTES);
    bool runs = inventory->model.vms[vm].host != MODEL_NOWHERE;
    if (ticket != NULL && runs && !protection_grant_ticket(ticket, &why))
        return tool_fail_why(CODE_HA, &why);
    if (runs && protection_is_outdated(cib, change->protection.resource))
        inventory->has_moved[vm] = true;
    if (!migration_announce(inventory, cib, &tool_remarks, &why))
        return tool_fail_why(CODE_HA, &why);
    run_record_set_protected(change->vm, true);
    if (runs && resources_wants_running(cib, change->protection.resource) &&
        !protection_await(change->protection.resource,
                          inventory->model.hosts[inventory->model.vms[vm].host].name, &why))
        tool_warn("warning: %s: %s", change->vm->name, why.bytes);
    return TOOL_EXIT_OK;
}

// --- the subcommand ------------------------------------------------------------------------------

static int exclude(struct change *change)
{
    TEXT(why, HA_WHY_BYTES);
    if (change->call->given_count >
        1 + cli_has(change->call, "json") + cli_has(change->call, "if-revision"))
        return tool_refuse("--never takes the VM out of Pacemaker, so it takes no other option");
    TEXT(record, NAME_MAX);
    protection_name_exclusion(change->vm, &record);
    resources_set_exclusion(&change->protection.cib, change->vm->directory, record.bytes);
    if (!protection_remove(&change->protection, &why))
        return tool_fail_why(CODE_HA, &why);
    run_record_set_protected(change->vm, false);
    return TOOL_EXIT_OK;
}

static int apply(struct change *change, const struct tool_options *options)
{
    struct cib *cib = &change->protection.cib;
    TEXT(why, HA_WHY_BYTES);
    if (!protection_add(&change->protection, change->vm, &why))
        return tool_fail(code_or(&why, CODE_HA), "cannot protect %s: %s", change->vm->name,
                         why.bytes);
    if (!set_policies(change, &why) || !set_priority(change, &why) || !set_boot(change, &why))
        return tool_refuse("%s", why.bytes);
    if (!set_rules(change, MODEL_AFTER, &why) || !set_rules(change, MODEL_WITH, &why) ||
        !set_rules(change, MODEL_APART, &why))
        return tool_fail_why(CODE_HA, &why);
    change->inventory = inventory_read(cib, &(struct inventory_wish){.directory = NULL}, &why);
    if (change->inventory == NULL || !set_hosts(change, &why))
        return tool_fail_why(CODE_HA, &why);
    inventory_follow(change->inventory, cib);
    const struct model *model = &change->inventory->model;
    size_t vm = inventory_find_vm(change->inventory, change->vm->directory);
    if (!rules_check(model, vm, &why))
        return tool_fail(CODE_RULE, "the rules contradict each other: %s; nothing was changed",
                         why.bytes);
    int status = obey_rules(change, vm, options);
    if (status == TOOL_EXIT_OK)
        status = commit(change, vm);
    int tolerance = resources_get_tolerance(cib);
    if (status == TOOL_EXIT_OK && !admission_check(model, tolerance, &why))
        tool_warn("warning: the cluster does not tolerate %d failed host%s: %s", tolerance,
                  plural_s((uint64_t)tolerance), why.bytes);
    return status;
}

static bool check_revision(const struct change *change, struct text *why)
{
    const struct cib *cib = &change->protection.cib;
    const char *directory = change->vm->directory;
    if (!cli_has(change->call, "if-revision"))
        return true;
    CLEANUP_INVENTORY struct inventory *inventory =
        inventory_read(cib, &(struct inventory_wish){.directory = directory}, why);
    return inventory != NULL &&
           revision_check(
               cli_value(change->call, "if-revision"),
               ha_settings_revision(cib, inventory, inventory_find_vm(inventory, directory)),
               "the HA settings", change->vm->name, why);
}

static int set(struct vm *vm, const struct tool_options *options)
{
    struct change change = {.call = options->call, .vm = vm};
    struct cib *cib = &change.protection.cib;
    TEXT(why, HA_WHY_BYTES);
    TEXT(ignored, 1);
    STORE_LOCK(lock);
    store_lock_take(&lock, STORE_LOCK_PLACEMENT, &ignored); // not on a full or absent volume
    int status;
    if ((cli_has(change.call, "never") || vm_check_no_template(vm, &why)) &&
        protection_open(&change.protection, vm, &why) &&
        (cib->root != NULL || cib_read(cib, &why)) && ha_check_enabled(cib, &why) &&
        check_revision(&change, &why) && protection_claim(&change.protection, vm, &why)) {
        status = cli_has(change.call, "never") ? exclude(&change) : apply(&change, options);
    } else {
        status = tool_fail_why(CODE_HA, &why);
    }
    inventory_free(change.inventory);
    protection_close(&change.protection);
    return status;
}

static int run_set(const struct cli_call *call)
{
    int status = tool_on_vm(call, set);
    if (status == TOOL_EXIT_OK && !cli_has(call, "never"))
        tool_check_promise(ABILITY_HA, NULL);
    return status;
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option placement_options[] = {
    {.name = "never", .help = "Never restart the VM; deletes its rules and policies"},
    {.name = "priority",
     .value = "lowest|low|normal|high|highest",
     .help = "Which VMs restart first when memory is short; no VM is stopped for another (default: "
             "normal)"},
    {.name = "after",
     .value = "VMS",
     .help = "Start it after these VMs when they start together",
     .repeats = true},
    {.name = "with", .value = "VMS", .help = "Keep it on one host with these VMs", .repeats = true},
    {.name = "apart",
     .value = "VMS",
     .help = "Never run it on a host with one of these VMs",
     .repeats = true},
    {.name = "hosts", .value = "HOSTS", .help = "Run it only on these hosts", .repeats = true},
    {.name = "at-boot",
     .value = "yes|no",
     .help = "Whether it starts again after the whole cluster was down (default: yes)"},
    {0},
};

static const struct cli_option policy_options[] = {
    {.name = "on-isolation",
     .value = "run|shutdown|power-off",
     .help = "What a host without quorum does with it (default: run, until the host is fenced)"},
    {.name = "lun-loss-timeout",
     .value = "TIME",
     .help = "Restart it elsewhere when only its host has lacked the LUN for so long: at least "
             "20s, or never (default: 60s)"},
    {.name = "on-watchdog",
     .value = "restart|reset|stop",
     .help = "When the guest's watchdog expires; a reset does not count as a crash (default: "
             "restart)"},
    {.name = "on-panic",
     .value = "restart|ignore|stop",
     .help = "When the guest's kernel panics (default: restart)"},
    {.name = "max-restarts",
     .value = "N",
     .help = "Leave it off after more than N crashes in the period, 0 to 31 (default: 3)"},
    {.name = "restart-period", .value = "TIME", .help = "That period (default: 1h)"},
    {.name = "ready-delay",
     .value = "TIME",
     .help = "How long VMs that start after it wait for it to boot, at most 5min (default: 0)"},
    {.name = "stop-timeout",
     .value = "TIME",
     .help = "How long Pacemaker waits for its shutdown, at most 10min (default: 2min)"},
    {0},
};

const struct cli_command ha_set_command = {
    .name = "set",
    .operands = "NAME",
    .summary = "Protect a VM, and set its placement rules and policies",
    .notes = "VMS and HOSTS are names separated by commas, or none. Each list replaces the earlier "
             "one. If a new rule does not hold, VMs are live-migrated first; no VM is stopped.",
    .examples = "lunvm ha set web --priority high --after db --apart web2\n"
                "lunvm ha set test --never\n",
    .options = {placement_options, policy_options, tool_revision_options, tool_outcome_options},
    .run = run_set,
};

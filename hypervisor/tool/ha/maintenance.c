// SPDX-License-Identifier: Apache-2.0
// lunvm maintenance. The host gets Pacemaker's standby mode only when it is empty, because
// Pacemaker recovers no failed host while it migrates, and no longer watches a VM that stays.
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/plural.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/placement/layout.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/manage/tolerance/standby_host.h"
#include "hypervisor/tool/ha/ha_commands.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm_labels.h"

enum { PASSES_MAX = 5, ENDING_S = 3 };

struct maintenance {
    struct tool_options options;
    struct stop_request stop;
    struct cib cib; // unread if Pacemaker does not run here
    struct inventory *inventory;
    int host;
};

static const char *host_name(const struct maintenance *work)
{
    return work->inventory->model.hosts[work->host].name;
}

static void forget(struct maintenance *work)
{
    inventory_free(work->inventory);
    work->inventory = NULL;
    cib_release(&work->cib);
}

static bool look(struct maintenance *work, struct text *why)
{
    TEXT(ignored, 1);
    forget(work);
    cib_read(&work->cib, &ignored);
    work->inventory = inventory_read(&work->cib, &(struct inventory_wish){.directory = NULL}, why);
    work->host = work->inventory != NULL
                     ? inventory_find_host(work->inventory, work->options.target, why)
                     : MODEL_NOWHERE;
    return work->host != MODEL_NOWHERE;
}

static bool set_standby(struct maintenance *work, bool is_on, struct text *why)
{
    struct xml *node = cib_find_node(&work->cib, host_name(work));
    if (node == NULL || (is_on && !resources_are_enabled(&work->cib)))
        return true;
    cib_set(&work->cib, node, CIB_PARAMETERS, "standby", is_on ? "on" : NULL);
    return protection_commit(&work->cib, why);
}

// --- enter ---------------------------------------------------------------------------------------

// Tries the hosts from the best one on.
static bool send_away(struct maintenance *work, size_t vm)
{
    struct model *model = &work->inventory->model;
    uint64_t tried = model_host_bit(work->host);
    if (tool_check_group_moves(work->inventory, vm, MODEL_NOWHERE) != TOOL_EXIT_OK)
        return false;
    for (bool is_first = true; !stop_request_has_come(&work->stop); is_first = false) {
        struct layout layout;
        TEXT(why, HA_WHY_BYTES);
        layout_init(&layout, model);
        int host = layout_choose_host(&layout, vm, tried, &why);
        layout_deinit(&layout);
        if (host == MODEL_NOWHERE && is_first)
            tool_fail(CODE_RULE, "no host can take %s: %s", model->vms[vm].name, why.bytes);
        if (host == MODEL_NOWHERE)
            return false;
        tool_migrate_group(work->inventory, &work->cib, vm, host, &work->options, &work->stop);
        if (model->vms[vm].host != work->host)
            return true;
        tried |= model_host_bit(host);
    }
    return false;
}

// If this command is killed, the VM's own host makes the new standby.
static bool replace_standby(const struct maintenance *work, const struct vm *vm, struct text *why)
{
    struct vm_tolerance wish;
    TEXT(problem, HA_WHY_BYTES);
    TEXT(ignored, 1);
    vm_tolerance_read(vm, &wish, &ignored);
    CLEANUP_JSON struct json_object *answer = standby_query(vm, &ignored);
    if (answer != NULL && strcmp(json_text(answer, "standby"), host_name(work)) != 0) {
        sleep(ENDING_S); // the one that was found there is ending
        return true;
    }
    const struct standby_search search = {vm, wish.host, .excluded = 0};
    int host = standby_host_choose(&search, &problem);
    CLEANUP_CLOSE int lock = vm_labels_lock(vm, why);
    if (lock < 0 || !vm_tolerance_read(vm, &wish, why) || !standby_stop(vm, why))
        return why->code == CODE_VM_OFF;
    if (!wish.is_enabled)
        return true;
    const char *name = host != MODEL_NOWHERE ? work->inventory->model.hosts[host].name : NULL;
    if (name == NULL || !standby_start(vm, name, &wish, &lock, &problem))
        tool_warn("warning: %s runs without a standby: %s", vm->name, problem.bytes);
    else if (!work->options.json)
        tool_say("%s now has its standby on %s.", vm->name, name);
    return true;
}

static bool send_standby_away(const struct maintenance *work, const char *directory)
{
    static struct vm vm;
    TEXT(why, HA_WHY_BYTES);
    bool is_loaded = vm_load(&vm, directory, &why);
    bool is_done = is_loaded && replace_standby(work, &vm, &why);
    if (is_loaded)
        vm_unload(&vm);
    if (!is_done)
        tool_fail(code_or(&why, CODE_STANDBY), "cannot move the standby of %s: %s",
                  basename(directory), why.bytes);
    return is_done;
}

// Returns how many VMs and standbys it has found there.
static size_t empty_host(struct maintenance *work, size_t *staying)
{
    size_t found = 0;
    for (size_t vm = 0; vm < work->inventory->model.vm_count; vm++) {
        const struct model_vm *entry = &work->inventory->model.vms[vm];
        // One that has just taken over is a VM.
        if (model_standby_of(entry) != work->host || entry->host == work->host)
            continue;
        found++;
        *staying += !send_standby_away(work, work->inventory->directories.each[vm]);
    }
    for (size_t vm = 0; vm < work->inventory->model.vm_count; vm++) {
        if (work->inventory->model.vms[vm].host != work->host)
            continue;
        found++;
        *staying += !send_away(work, vm);
    }
    return found;
}

// A further pass finds a VM that was starting or arriving during the one before.
static int enter(struct maintenance *work)
{
    size_t staying = 0, found = 1;
    TEXT(why, HA_WHY_BYTES);
    if (!maintenance_set(host_name(work), true, &why))
        return tool_fail_why(CODE_HOST_STEP, &why);
    stop_request_init(&work->stop);
    for (int pass = 0; pass < PASSES_MAX && found > 0 && staying == 0; pass++) {
        if (!look(work, &why))
            return tool_fail_why(CODE_HOST_STEP, &why);
        found = empty_host(work, &staying);
    }
    if (found > 0)
        return tool_fail(
            CODE_HOST_NOT_EMPTY,
            "%s takes no new VMs, but %zu VM%s still running there. Remove the cause "
            "or stop %s and repeat this command, or run `lunvm host maintenance leave %s`",
            host_name(work), staying > 0 ? staying : found, plural(staying, " is", "s are"),
            plural(staying, "it", "them"), host_name(work));
    if (!ha_check_located(work->inventory, &why))
        return tool_fail(CODE_HOST_NOT_EMPTY, "%s takes no new VMs, but may not be empty: %s",
                         host_name(work), why.bytes);
    const struct paths *unlisted = &work->inventory->unlisted[work->host];
    if (unlisted->count > 0)
        return tool_fail(CODE_HOST_NOT_EMPTY,
                         "%s takes no new VMs, but still runs the VM that was started as %s, "
                         "which is hidden or no longer there. Migrate or stop it by its path, and "
                         "repeat this command",
                         host_name(work), unlisted->each[0]);
    if (!set_standby(work, true, &why))
        return tool_fail_why(CODE_HOST_STEP, &why);
    if (!work->options.json)
        tool_say("%s is in maintenance mode and runs no VM.", host_name(work));
    return TOOL_EXIT_OK;
}

// --- leave ---------------------------------------------------------------------------------------

static int leave(struct maintenance *work)
{
    TEXT(why, HA_WHY_BYTES);
    if (!maintenance_set(host_name(work), false, &why) || !set_standby(work, false, &why))
        return tool_fail_why(CODE_HOST_STEP, &why);
    tool_say("%s takes VMs again.", host_name(work));
    return TOOL_EXIT_OK;
}

// Without Pacemaker here its standby mode cannot be changed, which matters if it has VMs.
static bool check_pacemaker(const struct maintenance *work, struct text *why)
{
    static struct vm vm;
    for (size_t i = 0; work->cib.root == NULL && i < work->inventory->model.vm_count; i++) {
        TEXT(ignored, 1);
        if (vm_find(&vm, work->inventory->directories.each[i], &ignored) &&
            run_record_is_protected(&vm)) {
            text_fail(why, CODE_NO_PACEMAKER,
                      "VMs are protected by high availability, but Pacemaker is not running on "
                      "this host; start it, or use another host");
            return false;
        }
    }
    return true;
}

static int run(const struct cli_call *call, int (*act)(struct maintenance *work))
{
    static struct maintenance work;
    TEXT(why, HA_WHY_BYTES);
    int status = tool_parse(call, &work.options);
    if (status != CLI_CONTINUE)
        return status;
    status = look(&work, &why) && check_pacemaker(&work, &why)
                 ? act(&work)
                 : tool_fail_why(CODE_HOST_STEP, &why);
    forget(&work);
    return status;
}

static int run_enter(const struct cli_call *call)
{
    return run(call, enter);
}

static int run_leave(const struct cli_call *call)
{
    return run(call, leave);
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_command enter_command = {
    .name = "enter",
    .operands = "HOST",
    .summary = "Live-migrate all VMs off a host, and keep it empty",
    .notes = "The mode lasts across reboots. No VM is stopped: one that cannot be migrated keeps "
             "running, and the command fails. Standbys move to other hosts first.",
    .examples = "lunvm host maintenance enter n1\n",
    .options = {tool_copy_options, tool_migration_options, tool_event_options},
    .run = run_enter,
};

static const struct cli_command leave_command = {
    .name = "leave",
    .operands = "HOST",
    .summary = "Let a host take VMs again",
    .notes = "No VM moves back by itself; see 'lunvm rebalance'.",
    .examples = "lunvm host maintenance leave n1\n",
    .options = {tool_outcome_options},
    .run = run_leave,
};

const struct cli_command tool_maintenance_command = {
    .name = "maintenance",
    .summary = "Empty a host for maintenance",
    .subcommands = CLI_COMMANDS(&enter_command, &leave_command),
};

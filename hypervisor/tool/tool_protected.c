// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/tool_protected.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/store/locks.h"

#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/stop_request.h"
#include "base/plural.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/manage/placement/layout.h"
#include "hypervisor/tool/tool_engine.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm_labels.h"

enum { WHY_BYTES = 2 * PATH_MAX, MEASURE_MS = 500, VOLUME_SEEN_S = 10 };

const struct cli_option tool_no_ha_options[] = {
    {.name = "no-ha",
     .help = "Do not ask or tell Pacemaker, and skip placement rules and admission control"},
    {0},
};

// The VM is as the user wanted it, so this is no failure of the command.
static void warn(const char *name, const struct text *why)
{
    tool_warn("warning: %s: %s", name, why->bytes);
}

// --- start ---------------------------------------------------------------------------------------

struct start {
    struct vm *vm;
    const struct tool_options *options;
    struct protection protection;
    struct inventory *inventory;
    size_t index;
    const char *host_name; // of --on, or NULL
    bool is_anywhere, may_choose;
    struct store_lock lock; // see start_placed
};

static bool is_admitted(struct start *start, int host, struct text *why)
{
    struct model *model = &start->inventory->model;
    int tolerance = resources_get_tolerance(&start->protection.cib);
    TEXT(problem, WHY_BYTES);
    model->vms[start->index].host = host;
    bool holds = admission_check(model, tolerance, &problem);
    model->vms[start->index].host = MODEL_NOWHERE;
    if (!holds && why->length == 0)
        text_fail(why, CODE_ADMISSION,
                  "the cluster would no longer tolerate %d failed host%s: %s. Stop another VM, or "
                  "lower `lunvm ha enable --tolerate`",
                  tolerance, plural_s((uint64_t)tolerance), problem.bytes);
    return holds;
}

static bool has_partner_elsewhere(const struct layout *layout, size_t vm, int host)
{
    for (size_t other = layout->next_with[vm]; other != vm; other = layout->next_with[other]) {
        if (layout->host_of[other] != MODEL_NOWHERE && layout->host_of[other] != host)
            return true;
    }
    return false;
}

static int check_named_host(struct start *start, struct text *why)
{
    struct layout layout;
    int host = inventory_find_host(start->inventory, start->host_name, why);
    if (host == MODEL_NOWHERE)
        return MODEL_NOWHERE;
    layout_init(&layout, &start->inventory->model);
    bool is_allowed = layout_admits(&layout, start->index, host, why);
    layout_deinit(&layout);
    return is_allowed && is_admitted(start, host, why) ? host : MODEL_NOWHERE;
}

static int choose_host(struct start *start, struct text *why)
{
    struct layout layout;
    int own = (int)start->inventory->nodes.own, host = MODEL_NOWHERE;
    TEXT(objection, WHY_BYTES);
    TEXT(ignored, 1);
    layout_init(&layout, &start->inventory->model);
    bool fits_here = layout_admits(&layout, start->index, own, &objection);
    bool stays = !start->is_anywhere && fits_here &&
                 (!start->may_choose || !has_partner_elsewhere(&layout, start->index, own));
    if (stays)
        host = is_admitted(start, own, why) ? own : MODEL_NOWHERE;
    else if (!start->is_anywhere && (!start->may_choose || start->protection.resource == NULL))
        text_fail(why, CODE_RULE, "%s; use another host%s", objection.bytes,
                  start->may_choose ? ", or --any" : "");
    for (uint64_t tried = 0; !stays && (tried != 0 || why->length == 0);
         tried |= model_host_bit(host)) {
        host = layout_choose_host(&layout, start->index, tried, tried == 0 ? why : &ignored);
        if (host == MODEL_NOWHERE)
            text_set_code(why, CODE_RULE);
        if (host == MODEL_NOWHERE || is_admitted(start, host, why))
            break;
    }
    layout_deinit(&layout);
    return host;
}

// A VM is protected from its first start on, unless it has been excluded.
static void protect(struct start *start)
{
    struct protection *protection = &start->protection;
    const struct vm *vm = start->vm;
    TEXT(why, WHY_BYTES);
    if (!resources_are_enabled(&protection->cib) ||
        (protection->resource == NULL && resources_is_excluded(&protection->cib, vm->directory)))
        return;
    text_add(&why, "it will not be restarted safely after a failure: ");
    if (!protection_add(protection, vm, &why))
        warn(vm->name, &why);
}

static void announce(struct start *start, const char *host)
{
    struct protection *protection = &start->protection;
    TEXT(why, WHY_BYTES);
    inventory_publish(start->inventory, &protection->cib);
    if (protection->resource == NULL) {
        if (!protection_commit(&protection->cib, &why))
            warn(start->vm->name, &why);
        return;
    }
    run_record_set_protected(start->vm, true);
    run_record_forget_crashes(start->vm);
    bool is_told = protection_tell_running(&protection->cib, protection->resource, host, &why);
    store_lock_release(&start->lock);
    if (!is_told || !protection_await(protection->resource, host, &why))
        warn(start->vm->name, &why);
}

static int place_and_launch(struct start *start, tool_work *launch, int *host)
{
    struct vm *vm = start->vm;
    const struct inventory_wish wish = {.directory = vm->directory,
                                        .measure_ms = start->is_anywhere ? MEASURE_MS : 0};
    TEXT(why, WHY_BYTES);
    start->inventory = inventory_read(&start->protection.cib, &wish, &why);
    if (start->inventory == NULL)
        return tool_fail_why(CODE_HA, &why);
    start->index = inventory_find_vm(start->inventory, vm->directory);
    int running_on = start->inventory->model.vms[start->index].host;
    if (running_on != MODEL_NOWHERE)
        return tool_fail(CODE_VM_RUNNING, "%s: the VM is running on %s", vm->directory,
                         start->inventory->model.hosts[running_on].name);
    *host = start->host_name != NULL ? check_named_host(start, &why) : choose_host(start, &why);
    if (*host == MODEL_NOWHERE)
        return tool_fail(code_or(&why, CODE_HA), "cannot start %s: %s", vm->name, why.bytes);
    if (*host == (int)start->inventory->nodes.own)
        return launch(vm, start->options);
    text_init(&why, why_bytes, sizeof(why_bytes));
    const struct host_start request = {.directory = vm->directory,
                                       .id = vm->id,
                                       .restores = !start->may_choose,
                                       .is_eager = tool_is_given(start->options, "eager"),
                                       .bandwidth = cli_value(start->options->call, "bandwidth"),
                                       .is_forced = start->options->is_forced,
                                       .warn = tool_warn};
    return host_request_start(start->inventory->model.hosts[*host].name, &request, &why)
               ? TOOL_EXIT_OK
               : tool_fail_why(CODE_HA, &why);
}

// Pacemaker may only have been waiting for its failures to expire.
static bool is_started_by_pacemaker(const struct start *start)
{
    struct vm_runner runner;
    vm_find_runner(start->vm, &runner);
    if (runner.is_running || start->protection.resource == NULL ||
        !protection_clear_failures(&start->protection.cib, start->protection.resource))
        return false;
    vm_find_runner(start->vm, &runner);
    if (runner.is_running)
        tool_say("%s started on %s", start->vm->name, runner.node);
    return runner.is_running;
}

// The supervisor has its own copies. Ours would keep the VM locked after its end.
static void unlock(struct vm *vm)
{
    close(vm->lock);
    close(vm->here);
    vm->lock = vm->here = -1;
}

// The lock makes commands that start VMs at the same moment count each other's. So the
// configuration is read again under it, and it is held until Pacemaker has the VM.
static int start_placed(struct start *start, tool_work *launch)
{
    struct protection *protection = &start->protection;
    bool has_pacemaker = protection->cib.root != NULL;
    int host = MODEL_NOWHERE;
    TEXT(why, WHY_BYTES);
    TEXT(ignored, 1);
    store_lock_take(&start->lock, STORE_LOCK_PLACEMENT, &ignored); // not on a full or absent volume
    if (has_pacemaker && (!protection_reopen(protection, start->vm, &why) ||
                          !protection_claim(protection, start->vm, &why)))
        return tool_fail_why(CODE_HA, &why);
    protect(start);
    int status = place_and_launch(start, launch, &host);
    if (status != TOOL_EXIT_OK)
        return status;
    const char *name = start->inventory->model.hosts[host].name;
    unlock(start->vm);
    start->inventory->model.vms[start->index].host = host;
    if (start->is_anywhere || host != (int)start->inventory->nodes.own)
        tool_say("%s started on %s", start->vm->name, name);
    if (protection->resource != NULL || resources_are_enabled(&protection->cib))
        announce(start, name);
    return TOOL_EXIT_OK;
}

// Without corosync there is no other host.
static bool is_in_cluster(void)
{
    static struct nodes nodes;
    TEXT(ignored, 1);
    return nodes_read(&nodes, &ignored);
}

static int start_somewhere(struct vm *vm, const struct tool_options *options, tool_work *launch,
                           bool may_choose)
{
    struct start start = {.vm = vm,
                          .options = options,
                          .host_name = cli_value(options->call, "on"),
                          .is_anywhere = tool_is_given(options, "any"),
                          .may_choose = may_choose};
    TEXT(why, WHY_BYTES);
    if (start.is_anywhere && start.host_name != NULL)
        return tool_refuse("give either --any or --on, not both");
    start.is_anywhere = start.is_anywhere && is_in_cluster();
    if (!tool_is_given(options, "no-ha") && !protection_open(&start.protection, vm, &why))
        return tool_fail_why(CODE_HA, &why);
    if (!start.is_anywhere && start.host_name == NULL && start.protection.resource == NULL &&
        !resources_are_enabled(&start.protection.cib)) {
        protection_close(&start.protection);
        return launch(vm, options);
    }
    if (is_started_by_pacemaker(&start)) {
        protection_close(&start.protection);
        return TOOL_EXIT_OK;
    }
    int status = start_placed(&start, launch);
    store_lock_release(&start.lock);
    inventory_free(start.inventory);
    protection_close(&start.protection);
    return status;
}

int tool_protected_start(struct vm *vm, const struct tool_options *options, tool_work *launch,
                         bool may_choose)
{
    TEXT(why, WHY_BYTES);
    if (!vm_check_no_template(vm, &why)) // before Pacemaker or another host is asked
        return tool_fail_why(CODE_START, &why);
    int status = start_somewhere(vm, options, launch, may_choose);
    if (status == TOOL_EXIT_OK)
        tool_engine_warn_after_start(vm);
    return status;
}

int tool_protected_check_restart(const struct vm *vm, const struct vm *then)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    TEXT(why, WHY_BYTES);
    if (!protection_open(&protection, vm, &why))
        return tool_fail_why(CODE_HA, &why);
    if (protection.resource == NULL && !resources_are_enabled(&protection.cib))
        return TOOL_EXIT_OK;
    CLEANUP_INVENTORY struct inventory *inventory =
        inventory_read(&protection.cib, &(struct inventory_wish){.directory = vm->directory}, &why);
    if (inventory == NULL)
        return tool_fail_why(CODE_HA, &why);
    struct start start = {.protection = protection,
                          .inventory = inventory,
                          .index = inventory_find_vm(inventory, vm->directory),
                          .host_name = inventory->nodes.each[inventory->nodes.own].name};
    struct model_vm *entry = &inventory->model.vms[start.index];
    entry->host = MODEL_NOWHERE;
    entry->reserved_bytes = vm_reserved_bytes(then);
    entry->load[MODEL_MEMORY] = entry->demand_bytes = vm_demand_bytes(then);
    return check_named_host(&start, &why) != MODEL_NOWHERE
               ? TOOL_EXIT_OK
               : tool_fail(code_or(&why, CODE_HA), "%s could not be started again: %s", vm->name,
                           why.bytes);
}

// --- stop ----------------------------------------------------------------------------------------

// As when its host has failed before it could obey. HA is about to restart it then.
static bool has_died(const struct vm *vm)
{
    struct vm_runner runner;
    struct run_record record;
    vm_presence_find(vm, &runner);
    run_record_read(vm, &record);
    return !runner.is_running && runner.error == 0 && record.end != RUN_STOPPED;
}

int tool_protected_stop(struct vm *vm, const struct tool_options *options, tool_work *stop)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    struct vm_runner runner;
    TEXT(why, WHY_BYTES);
    if (!tool_is_given(options, "no-ha") && !protection_open(&protection, vm, &why))
        return tool_fail_why(CODE_HA, &why);
    if (protection.resource == NULL)
        return stop(vm, options);
    vm_presence_find(vm, &runner);
    const char *off = cib_get(protection.resource, CIB_META, RESOURCE_OFF);
    bool is_stop = strcmp(options->call->command->name, "stop") == 0;
    bool cancels_restart = !runner.is_running && runner.error == 0 && is_stop &&
                           (resources_wants_running(&protection.cib, protection.resource) ||
                            (off != NULL && strcmp(off, "crash") == 0));
    int status = cancels_restart ? TOOL_EXIT_OK : stop(vm, options);
    if (status != TOOL_EXIT_OK)
        return status;
    cancels_restart = cancels_restart || (is_stop && has_died(vm));
    if (!protection_tell_off(&protection.cib, protection.resource, &why))
        return tool_fail(code_or(&why, CODE_HA), "%s may be restarted: %s", vm->name, why.bytes);
    bool has_caught_up = protection_await(protection.resource, NULL, &why);
    vm_presence_find(vm, &runner);
    if (cancels_restart && runner.is_running) // the restart was under way
        return tool_protected_stop(vm, options, stop);
    if (!has_caught_up)
        warn(vm->name, &why);
    else if (cancels_restart)
        run_record_acknowledge(vm);
    return TOOL_EXIT_OK;
}

// --- migrate -------------------------------------------------------------------------------------

static int migrate_one(struct inventory *inventory, const struct cib *cib, size_t index, int host,
                       const struct tool_options *options, struct stop_request *stop)
{
    static struct vm vm;
    TEXT(why, WHY_BYTES);
    if (!vm_load(&vm, inventory->directories.each[index], &why))
        return tool_fail_why(CODE_HA, &why);
    if (inventory->resources[index] == NULL && cib->root == NULL && run_record_is_protected(&vm)) {
        vm_unload(&vm);
        return tool_fail(CODE_NO_PACEMAKER,
                         "%s is protected by high availability, but Pacemaker is not running on "
                         "this host; use another host",
                         inventory->model.vms[index].name);
    }
    vm_id_note(&vm);
    if (inventory->resources[index] != NULL)
        protection_clear_failures(cib, inventory->resources[index]);
    int status = tool_move_to(&vm, TOOL_TO_NODE, inventory->model.hosts[host].name, options, stop);
    vm_unload(&vm);
    if (status == TOOL_EXIT_OK) {
        inventory->model.vms[index].host = host;
        inventory->has_moved[index] = true;
    }
    return status;
}

static int require_moves(const char *directory)
{
    static struct vm vm;
    TEXT(why, WHY_BYTES);
    if (!vm_load(&vm, directory, &why))
        return tool_fail_why(CODE_HA, &why);
    int status = tool_engine_require(&vm, ENGINE_MOVES);
    vm_unload(&vm);
    return status;
}

int tool_check_group_moves(const struct inventory *inventory, size_t vm, int host)
{
    struct layout layout;
    size_t member = vm;
    int status = TOOL_EXIT_OK;
    layout_init(&layout, &inventory->model);
    do {
        const char *directory = inventory->directories.each[member];
        if (layout.host_of[member] != host && paths_have(&inventory->immobile, directory))
            status = require_moves(directory);
        member = layout.next_with[member];
    } while (member != vm && status == TOOL_EXIT_OK);
    layout_deinit(&layout);
    return status;
}

int tool_gather_group(struct inventory *inventory, const struct cib *cib, size_t vm, int host,
                      const struct tool_options *options, struct stop_request *stop)
{
    struct layout layout;
    size_t member = vm;
    int status = tool_check_group_moves(inventory, vm, host);
    if (status != TOOL_EXIT_OK)
        return status;
    layout_init(&layout, &inventory->model);
    do {
        if (layout.host_of[member] != MODEL_NOWHERE && layout.host_of[member] != host)
            status = migrate_one(inventory, cib, member, host, options, stop);
        member = layout.next_with[member];
    } while (member != vm && status == TOOL_EXIT_OK);
    layout_deinit(&layout);
    return status;
}

// The host to which a protected VM has just been moved, or NULL.
static const char *new_host_of(const struct inventory *inventory, size_t vm)
{
    return inventory->has_moved[vm] && inventory->resources[vm] != NULL
               ? inventory->model.hosts[inventory->model.vms[vm].host].name
               : NULL;
}

bool tool_announce_moves(struct inventory *inventory, struct cib *cib, struct text *why)
{
    const char *host;
    if (cib->root == NULL)
        return true;
    if (resources_are_enabled(cib))
        inventory_publish(inventory, cib);
    for (size_t i = 0; i < inventory->model.vm_count; i++) {
        host = new_host_of(inventory, i);
        if (host != NULL && !protection_tell_running(cib, inventory->resources[i], host, why))
            return false;
    }
    if (!protection_commit(cib, why))
        return false;
    for (size_t i = 0; i < inventory->model.vm_count; i++) {
        TEXT(problem, WHY_BYTES);
        host = new_host_of(inventory, i);
        if (host != NULL && !protection_await(inventory->resources[i], host, &problem))
            warn(inventory->model.vms[i].name, &problem);
        inventory->has_moved[i] = false;
    }
    return true;
}

int tool_migrate_group(struct inventory *inventory, struct cib *cib, size_t vm, int host,
                       const struct tool_options *options, struct stop_request *stop)
{
    TEXT(why, WHY_BYTES);
    int status = tool_gather_group(inventory, cib, vm, host, options, stop);
    if (!tool_announce_moves(inventory, cib, &why))
        warn(inventory->model.vms[vm].name, &why);
    return status;
}

static bool lacks_volume(const struct protection *protection, const char *host)
{
    return protection->resource != NULL &&
           resources_lacks_volume(&protection->cib, protection->resource, host);
}

// Pacemaker learns only at its next monitor that a volume is back. Until then it would take the VM
// off that host again.
static bool open_for_host(struct protection *protection, const struct vm *vm, const char *host,
                          struct text *why)
{
    bool is_open = protection_open(protection, vm, why);
    for (int i = 0; is_open && i < VOLUME_SEEN_S && lacks_volume(protection, host); i++) {
        sleep(1);
        is_open = protection_reopen(protection, vm, why);
    }
    return is_open;
}

int tool_protected_migrate(const struct vm *vm, const char *host,
                           const struct tool_options *options, struct stop_request *stop)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    struct layout layout;
    TEXT(why, WHY_BYTES);
    if (!tool_is_given(options, "no-ha") && !open_for_host(&protection, vm, host, &why))
        return tool_fail_why(CODE_HA, &why);
    if (protection.resource == NULL)
        return tool_move_to(vm, TOOL_TO_NODE, host, options, stop);
    CLEANUP_INVENTORY struct inventory *inventory =
        inventory_read(&protection.cib, &(struct inventory_wish){.directory = vm->directory}, &why);
    int target = inventory != NULL ? inventory_find_host(inventory, host, &why) : MODEL_NOWHERE;
    if (target == MODEL_NOWHERE)
        return tool_fail_why(CODE_HA, &why);
    size_t index = inventory_find_vm(inventory, vm->directory);
    int from = inventory->model.vms[index].host;
    if (from == MODEL_NOWHERE || from == target)
        return tool_fail(from == target ? CODE_VM_RUNNING : CODE_VM_OFF, "%s: the VM is %s",
                         vm->name, from == target ? "already running on that node" : "not running");
    layout_init(&layout, &inventory->model);
    bool is_allowed = layout_admits(&layout, index, target, &why);
    layout_deinit(&layout);
    if (!is_allowed)
        return tool_fail(code_or(&why, CODE_HA), "cannot migrate %s: %s", vm->name, why.bytes);
    if (lacks_volume(&protection, inventory->model.hosts[target].name))
        return tool_fail(CODE_HA,
                         "cannot migrate %s: Pacemaker takes one of its volumes for unavailable on "
                         "%s, and would move it back; see `lunvm ha status`",
                         vm->name, inventory->model.hosts[target].name);
    int tolerance = resources_get_tolerance(&protection.cib);
    bool has_tolerated = admission_check(&inventory->model, tolerance, &why);
    int status = tool_migrate_group(inventory, &protection.cib, index, target, options, stop);
    if (has_tolerated && !admission_check(&inventory->model, tolerance, &why))
        tool_warn("warning: the cluster no longer tolerates %d failed host%s: %s", tolerance,
                  plural_s((uint64_t)tolerance), why.bytes);
    return status;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/ha/maintenance.h"

#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/plural.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/placement/layout.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/manage/tolerance/standby_host.h"
#include "hypervisor/operations/ha/ha_checks.h"
#include "hypervisor/operations/ha/preferences.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm_labels.h"

enum { PASSES_MAX = 5, ENDING_S = 3, WHY_BYTES = 2 * PATH_MAX };
enum { JOINING_MS = 30000, LOOK_EVERY_US = 250000 };

struct maintenance {
    const char *name;                  // of the host, as the user has typed it
    const struct migration *migration; // NULL when the host leaves the mode
    const struct remarks *remarks;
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
    forget(work);
    if (!cib_read_if_running(&work->cib, why))
        return false;
    work->inventory = inventory_read(&work->cib, &(struct inventory_wish){.directory = NULL}, why);
    work->host = work->inventory != NULL ? inventory_find_host(work->inventory, work->name, why)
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
    TEXT(why, WHY_BYTES);
    if (!migration_check_group(work->inventory, vm, MODEL_NOWHERE, &why)) {
        failure_remark(&why, CODE_HA, work->remarks);
        return false;
    }
    for (bool is_first = true; !stop_request_has_come(work->migration->stop); is_first = false) {
        struct layout layout;
        TEXT(objections, WHY_BYTES);
        layout_init(&layout, model);
        int host = layout_choose_host(&layout, vm, tried, &objections);
        layout_deinit(&layout);
        if (host == MODEL_NOWHERE && is_first)
            remark_cause(work->remarks, CODE_RULE, "no host can take %s: %s", model->vms[vm].name,
                         objections.bytes);
        if (host == MODEL_NOWHERE)
            return false;
        if (!migration_move_group(work->inventory, &work->cib, vm, host, work->migration, &why))
            failure_remark(&why, CODE_MOVE, work->remarks);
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
    TEXT(problem, WHY_BYTES);
    TEXT(ignored, 1); // the wish is read again under the lock, and the stop tells a silent VM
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
        remark_problem(work->remarks, "%s runs without a standby: %s", vm->name, problem.bytes);
    else if (work->migration->wish.tell == NULL)
        remark_note(work->remarks, "%s now has its standby on %s.", vm->name, name);
    return true;
}

static bool send_standby_away(const struct maintenance *work, const char *directory)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    TEXT(why, WHY_BYTES);
    bool is_loaded = vm_load(vm, directory, &why);
    bool is_done = is_loaded && replace_standby(work, vm, &why);
    if (is_loaded)
        vm_unload(vm);
    if (!is_done)
        remark_cause(work->remarks, code_or(&why, CODE_STANDBY),
                     "cannot move the standby of %s: %s", basename(directory), why.bytes);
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
static bool enter(struct maintenance *work, struct text *why)
{
    size_t staying = 0, found = 1;
    if (!maintenance_set(host_name(work), true, why))
        return failure_or(why, CODE_HOST_STEP);
    stop_request_init(work->migration->stop);
    for (int pass = 0; pass < PASSES_MAX && found > 0 && staying == 0; pass++) {
        if (!look(work, why))
            return failure_or(why, CODE_HOST_STEP);
        found = empty_host(work, &staying);
    }
    if (found > 0)
        return failure(
            why, CODE_HOST_NOT_EMPTY,
            "%s takes no new VMs, but %zu VM%s still running there. Remove the cause "
            "or stop %s and repeat this command, or run `lunvm host maintenance leave %s`",
            host_name(work), staying > 0 ? staying : found, plural(staying, " is", "s are"),
            plural(staying, "it", "them"), host_name(work));
    if (!ha_check_located(work->inventory, why))
        return failure(why, CODE_HOST_NOT_EMPTY, "%s takes no new VMs, but may not be empty: %s",
                       host_name(work), why->bytes);
    const struct paths *unlisted = &work->inventory->unlisted[work->host];
    if (unlisted->count > 0)
        return failure(why, CODE_HOST_NOT_EMPTY,
                       "%s takes no new VMs, but still runs the VM that was started as %s, "
                       "which is hidden or no longer there. Migrate or stop it by its path, and "
                       "repeat this command",
                       host_name(work), unlisted->each[0]);
    if (!set_standby(work, true, why))
        return failure_or(why, CODE_HOST_STEP);
    if (work->migration->wish.tell == NULL)
        remark_note(work->remarks, "%s is in maintenance mode and runs no VM.", host_name(work));
    return true;
}

// --- leave ---------------------------------------------------------------------------------------

// The host's watcher would take the attribute back only in its next round. It may also be setting
// it just now, so this is repeated until the configuration shows its effect.
static bool reopen(const struct cib *cib, const char *host)
{
    const char *closed = cib_get_transient(cib, host, RESOURCE_CLOSED);
    TEXT(ignored, 1); // the caller tries again, and reports the delay
    if (closed == NULL || strcmp(closed, RESOURCE_CLOSED_FOR_MAINTENANCE) != 0)
        return false;
    cib_set_transient(host, RESOURCE_CLOSED, NULL, &ignored);
    return true;
}

// Pacemaker has yet to learn that the host is open, or to start a volume's resource there, which
// sets the attribute.
static bool is_joining(const char *host)
{
    CLEANUP_CIB struct cib cib = {.root = NULL};
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    TEXT(ignored, 1); // a Pacemaker that has just stopped moves no VM
    if (!cib_read(&cib, &ignored) || !resources_are_enabled(&cib) || !cib_node_is_up(&cib, host))
        return false;
    if (reopen(&cib, host))
        return true;
    resources_list_volumes(&cib, &volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        char attribute[RESOURCE_ID_BYTES];
        resources_volume_id(volumes.each[i], attribute);
        const struct xml *history = resources_first_history(&cib, host);
        while (history != NULL && !xml_has(history, "id", attribute))
            history = history->next;
        struct resource_activity activity = resources_read_activity(history);
        if (!activity.is_active || activity.is_pending ||
            cib_get_transient(&cib, host, attribute) == NULL)
            return true;
    }
    return false;
}

// Until then the restart plan bans the host, and would send a VM that is migrated there back.
static void await_volumes(const struct maintenance *work)
{
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + JOINING_MS;
    while (work->cib.root != NULL && is_joining(host_name(work))) {
        if (clock_now_ms(CLOCK_MONOTONIC) >= deadline_ms) {
            remark_problem(work->remarks,
                           "Pacemaker is not yet ready for VMs on %s; see `lunvm ha status` "
                           "before you migrate a VM there",
                           host_name(work));
            return;
        }
        usleep(LOOK_EVERY_US);
    }
}

static bool leave(struct maintenance *work, struct text *why)
{
    if (!maintenance_set(host_name(work), false, why) || !set_standby(work, false, why))
        return failure_or(why, CODE_HOST_STEP);
    await_volumes(work);
    TEXT(unmet, WHY_BYTES);
    if (!preferences_follow(work->remarks, &unmet))
        remark_problem(work->remarks, "%s", unmet.bytes);
    remark_note(work->remarks, "%s takes VMs again.", host_name(work));
    return true;
}

// Without Pacemaker here its standby mode cannot be changed, which matters if it has VMs.
static bool check_pacemaker(const struct maintenance *work, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    for (size_t i = 0; work->cib.root == NULL && i < work->inventory->model.vm_count; i++) {
        TEXT(ignored, 1); // it has just been deleted
        if (vm_find(vm, work->inventory->directories.each[i], &ignored) &&
            run_record_is_protected(vm))
            return failure(
                why, CODE_NO_PACEMAKER,
                "VMs are protected by high availability, but Pacemaker is not running on "
                "this host; start it, or use another host");
    }
    return true;
}

static bool run(struct maintenance *work, bool (*act)(struct maintenance *work, struct text *why),
                struct text *why)
{
    bool is_done = look(work, why) && check_pacemaker(work, why) && act(work, why);
    forget(work);
    return is_done || failure_or(why, CODE_HOST_STEP);
}

bool maintenance_enter(const char *host, const struct migration *migration, struct text *why)
{
    return run(&(struct maintenance){host, migration, .remarks = migration->remarks}, enter, why);
}

bool maintenance_leave(const char *host, const struct remarks *remarks, struct text *why)
{
    return run(&(struct maintenance){host, .remarks = remarks}, leave, why);
}

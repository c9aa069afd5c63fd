// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/power/migration.h"

#include <unistd.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/plural.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/memory/overcommit.h"
#include "hypervisor/manage/placement/admission.h"
#include "hypervisor/manage/placement/layout.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/status/run_record.h"

enum { WHY_BYTES = 2 * PATH_MAX, VOLUME_SEEN_S = 10 };

static bool copy_to(const struct vm *vm, const char *host, const struct migration *migration,
                    struct text *why)
{
    return memory_copy_run(vm, COPY_TO_NODE, host, &migration->wish, migration->stop,
                           migration->remarks, why);
}

static bool migrate_one(struct inventory *inventory, const struct cib *cib, size_t index, int host,
                        const struct migration *migration, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    if (!vm_load(vm, inventory->directories.each[index], why))
        return failure_or(why, CODE_HA);
    if (inventory->resources[index] == NULL && cib->root == NULL && run_record_is_protected(vm)) {
        vm_unload(vm);
        return failure(why, CODE_NO_PACEMAKER,
                       "%s is protected by high availability, but Pacemaker is not running on "
                       "this host; use another host",
                       inventory->model.vms[index].name);
    }
    vm_id_note(vm);
    if (inventory->resources[index] != NULL)
        protection_clear_failures(cib, inventory->resources[index]);
    bool is_done = copy_to(vm, inventory->model.hosts[host].name, migration, why);
    vm_unload(vm);
    if (is_done) {
        inventory->model.vms[index].host = host;
        inventory->has_moved[index] = true;
    }
    return is_done;
}

static bool require_moves(const char *directory, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    if (!vm_load(vm, directory, why))
        return failure_or(why, CODE_HA);
    bool is_done = target_require(vm, ENGINE_MOVES, why);
    vm_unload(vm);
    return is_done;
}

bool migration_check_group(const struct inventory *inventory, size_t vm, int host, struct text *why)
{
    struct layout layout;
    size_t member = vm;
    bool is_done = true;
    layout_init(&layout, &inventory->model);
    do {
        const char *directory = inventory->directories.each[member];
        if (layout.host_of[member] != host && paths_have(&inventory->immobile, directory))
            is_done = require_moves(directory, why);
        member = layout.next_with[member];
    } while (member != vm && is_done);
    layout_deinit(&layout);
    return is_done;
}

bool migration_gather_group(struct inventory *inventory, const struct cib *cib, size_t vm, int host,
                            const struct migration *migration, struct text *why)
{
    struct layout layout;
    size_t member = vm;
    bool is_done = migration_check_group(inventory, vm, host, why);
    if (!is_done)
        return false;
    layout_init(&layout, &inventory->model);
    do {
        if (layout.host_of[member] != MODEL_NOWHERE && layout.host_of[member] != host)
            is_done = migrate_one(inventory, cib, member, host, migration, why);
        member = layout.next_with[member];
    } while (member != vm && is_done);
    layout_deinit(&layout);
    return is_done;
}

// The host to which a protected VM has just been moved, or NULL.
static const char *new_host_of(const struct inventory *inventory, size_t vm)
{
    return inventory->has_moved[vm] && inventory->resources[vm] != NULL
               ? inventory->model.hosts[inventory->model.vms[vm].host].name
               : NULL;
}

bool migration_announce(struct inventory *inventory, struct cib *cib, const struct remarks *remarks,
                        struct text *why)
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
            remark_problem(remarks, "%s: %s", inventory->model.vms[i].name, problem.bytes);
        inventory->has_moved[i] = false;
    }
    return true;
}

bool migration_move_group(struct inventory *inventory, struct cib *cib, size_t vm, int host,
                          const struct migration *migration, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    bool is_done = migration_gather_group(inventory, cib, vm, host, migration, why);
    if (!migration_announce(inventory, cib, migration->remarks, &problem))
        remark_problem(migration->remarks, "%s: %s", inventory->model.vms[vm].name, problem.bytes);
    return is_done;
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

bool migration_run(const struct vm *vm, const char *host, const struct migration *migration,
                   struct text *why)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    struct layout layout;
    if (!migration->skips_ha && !open_for_host(&protection, vm, host, why))
        return failure_or(why, CODE_HA);
    uint64_t percent = OVERCOMMIT_AUTO;
    if (!migration->skips_ha && !overcommit_recall(&percent, why))
        return false;
    if (protection.resource == NULL && percent == OVERCOMMIT_AUTO)
        return copy_to(vm, host, migration, why);
    CLEANUP_INVENTORY struct inventory *inventory =
        inventory_read(&protection.cib, &(struct inventory_wish){.directory = vm->directory}, why);
    int target = inventory != NULL ? inventory_find_host(inventory, host, why) : MODEL_NOWHERE;
    if (target == MODEL_NOWHERE)
        return failure_or(why, CODE_HA);
    size_t index = inventory_find_vm(inventory, vm->directory);
    int from = inventory->model.vms[index].host;
    if (from == MODEL_NOWHERE || from == target)
        return failure(why, from == target ? CODE_VM_RUNNING : CODE_VM_OFF, "%s: the VM is %s",
                       vm->name, from == target ? "already running on that node" : "not running");
    layout_init(&layout, &inventory->model);
    bool is_allowed = layout_admits(&layout, index, target, why);
    layout_deinit(&layout);
    if (!is_allowed)
        return failure(why, code_or(why, CODE_HA), "cannot migrate %s: %s", vm->name, why->bytes);
    if (protection.resource == NULL)
        return copy_to(vm, host, migration, why);
    if (lacks_volume(&protection, inventory->model.hosts[target].name))
        return failure(why, CODE_HA,
                       "cannot migrate %s: Pacemaker takes one of its volumes for unavailable on "
                       "%s, and would move it back; see `lunvm ha status`",
                       vm->name, inventory->model.hosts[target].name);
    TEXT(shortage, WHY_BYTES);
    int tolerance = resources_get_tolerance(&protection.cib);
    bool has_tolerated = admission_check(&inventory->model, tolerance, &shortage);
    bool is_done = migration_move_group(inventory, &protection.cib, index, target, migration, why);
    if (has_tolerated && !admission_check(&inventory->model, tolerance, &shortage))
        remark_problem(migration->remarks, "the cluster no longer tolerates %d failed host%s: %s",
                       tolerance, plural_s((uint64_t)tolerance), shortage.bytes);
    return is_done;
}

// SPDX-License-Identifier: Apache-2.0
// The settings that change while the VM runs, and the limits among them, which last as long as its
// process, its exports and its tap devices:
//
//   set-settings ─► the host applies them ─► vm.json has them ─► the answer
//                   after a failure it applies the former ones again
#include <errno.h>

#include "base/cli/value_shares.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/files/vm_changes.h"
#include "hypervisor/vm/limits/nic_limit.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/vm_nics.h"

// --- limits --------------------------------------------------------------------------------------

static bool limit_cpu(struct keeper *keeper, struct text *why)
{
    return keeper->life.process <= 0 ||
           cpu_limit_set(&keeper->cpu_limit, keeper->runner.group, keeper->life.process,
                         keeper->vm->machine.hardware.limits.cpu_percent, why);
}

static bool limit_nics(const struct keeper *keeper, struct text *why)
{
    const struct machine_options *machine = &keeper->vm->machine;
    bool is_done = true;
    for (unsigned i = 0; i < machine->card_count && is_done; i++)
        is_done = vm_nic_check_limit(&machine->cards[i], &machine->hardware, why) &&
                  nic_limit_set(&machine->cards[i], machine->hardware.limits.nic_bytes_per_s, why);
    return is_done;
}

// A VM without its limit is better than one that HA cannot restart.
void keeper_limits_begin(struct keeper *keeper)
{
    TEXT(cpu, PATH_MAX + 100);
    TEXT(nics, 400);
    bool has_cpu = limit_cpu(keeper, &cpu), has_nics = limit_nics(keeper, &nics);
    keeper->lacks_limit = !has_cpu || !has_nics;
    if (!keeper->lacks_limit)
        return;
    text_add(&cpu, "%s%s", !has_cpu && !has_nics ? "; " : "", nics.bytes);
    vm_log("%s", cpu.bytes);
    vm_event(keeper->vm->directory, keeper->vm->id, EVENT_WARNING, "vm.limit",
             "runs without one of its limits: %s", cpu.bytes);
}

// --- commands ------------------------------------------------------------------------------------

// Makes the host follow the VM, which has had the settings of `before`.
static bool enforce(struct keeper *keeper, const struct vm *before, struct text *why)
{
    const struct hardware *is = &keeper->vm->machine.hardware, *was = &before->machine.hardware;
    bool has_new_disk_limits = is->limits.disk_iops != was->limits.disk_iops ||
                               is->limits.disk_bytes_per_s != was->limits.disk_bytes_per_s;
    return (vm_reserved_bytes(keeper->vm) == vm_reserved_bytes(before) ||
            keeper->upcalls->admit(keeper->vm, why)) &&
           (is->disk_shares == was->disk_shares ||
            disk_exports_set_shares(&keeper->exports, why)) &&
           (!has_new_disk_limits || disk_exports_set_limits(&keeper->exports, why)) &&
           (is->limits.cpu_percent == was->limits.cpu_percent || limit_cpu(keeper, why)) &&
           (is->limits.nic_bytes_per_s == was->limits.nic_bytes_per_s || limit_nics(keeper, why));
}

static void take_settings(struct vm *vm, const struct vm *from)
{
    vm_changes_take_live(vm, from);
    vm_pending_replace(vm, json_object_get(from->pending));
    text_copy(vm->pending_problem, sizeof(vm->pending_problem), from->pending_problem);
}

// Memory that the guest has got cannot be taken back, so it comes last.
static bool change_to(struct keeper *keeper, const struct vm *changed, struct text *why)
{
    static struct vm before; // owns nothing
    struct vm *vm = keeper->vm;
    CLEANUP_JSON struct json_object *pending = json_object_get(vm->pending);
    TEXT(problem, PATH_MAX + 200);
    before = *vm;
    before.pending = pending;
    take_settings(vm, changed);
    if (!enforce(keeper, &before, why) || !vm_save(vm, vm->directory, why)) {
        take_settings(vm, &before);
        if (!enforce(keeper, changed, &problem))
            vm_log_failure(&problem);
        return false;
    }
    if (vm->memory.added_bytes != before.memory.added_bytes)
        keeper_order(keeper, ORDER_GROW, vm->memory.added_bytes);
    if (keeper->lacks_limit)
        keeper_limits_begin(keeper);
    return true;
}

bool keeper_settings_catch_up(struct keeper *keeper)
{
    static struct vm stored, before; // the latter owns nothing
    struct vm *vm = keeper->vm;
    TEXT(why, PATH_MAX + 200);
    if (!keeper->has_stale_settings)
        return true;
    if (!vm_load(&stored, vm->directory, &why))
        return false;
    before = *vm;
    stored.memory.added_bytes = vm->memory.added_bytes;
    if (stored.origin.is_user_writable) // perhaps only since the standby has read it
        vm->origin = stored.origin;
    take_settings(vm, &stored);
    vm_unload(&stored);
    keeper->has_stale_settings = false;
    if (!enforce(keeper, &before, &why))
        vm_log_failure(&why);
    return true;
}

static bool check_added(const struct keeper *keeper, const struct vm *changed, struct text *why)
{
    const struct vm *vm = keeper->vm;
    uint64_t bytes = changed->memory.added_bytes;
    if (bytes != vm->memory.added_bytes && keeper->primary.state != PRIMARY_OFF) {
        text_fail(why, CODE_HAS_STANDBY, "a VM with a standby gets memory only at a boot");
        return false;
    }
    if (bytes == vm->memory.added_bytes ||
        (bytes > vm->memory.added_bytes && bytes <= machine_spare_memory(&vm->machine)))
        return true;
    text_fail(why, CODE_LIMIT, "the memory of a running VM can only grow, up to --memory-max");
    return false;
}

// `pending` is NULL if that stays as it is.
static int change(struct keeper *keeper, struct json_object *changes, struct json_object *pending,
                  const char **why)
{
    static struct vm changed;
    struct text problem = keeper_answer(keeper, why);
    if (!vm_changes_apply(&changed, keeper->vm, changes, &problem))
        return -CODE_REQUEST;
    if (pending != NULL && json_object_equal(pending, changed.pending) == 0) {
        struct json_object *copy = NULL; // the request is also the control thread's
        json_object_deep_copy(pending, &copy, NULL);
        vm_pending_replace(&changed, copy);
        *changed.pending_problem = '\0';
    }
    bool is_done = check_added(keeper, &changed, &problem) && change_to(keeper, &changed, &problem);
    vm_unload(&changed);
    return is_done ? 0 : -code_or(&problem, CODE_CHANGE);
}

static bool are_live(struct json_object *changes)
{
    if (!json_object_is_type(changes, json_type_object))
        return false;
    json_object_object_foreach(changes, name, value)
    {
        (void)value;
        if (!vm_change_is_live(name))
            return false;
    }
    return true;
}

int keeper_settings_set(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    struct json_object *changes = json_object_object_get(arguments, "now");
    struct json_object *pending = json_object_object_get(arguments, "pending");
    *why = "expected the argument now, with members of vm.json that can change while the VM runs, "
           "and optionally pending and basis";
    if (!are_live(changes) || (pending != NULL && !json_object_is_type(pending, json_type_object)))
        return -EINVAL;
    *why = "another command has just changed the VM, or its vm.json is out of date; try again";
    if (json_object_object_get(arguments, "basis") != NULL &&
        json_number(arguments, "basis") != vm_changes_basis(keeper->vm))
        return -CODE_BUSY;
    return change(keeper, changes, pending, why);
}

static int change_one(struct keeper *keeper, const char *member, const char *value,
                      const char **why)
{
    CLEANUP_JSON struct json_object *changes = json_object_new_object();
    json_add_text(changes, member, value);
    return value != NULL ? change(keeper, changes, NULL, why) : -EINVAL;
}

int keeper_shares_set(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    *why = "expected the argument shares: " VALUE_SHARES_CHOICES;
    return change_one(keeper, "disk_shares", json_text_or(arguments, "shares", NULL), why);
}

int keeper_host_shutdown_set(struct keeper *keeper, struct json_object *arguments, const char **why)
{
    *why = "expected the argument policy: " VM_HOST_SHUTDOWN_CHOICES;
    return change_one(keeper, "on_host_shutdown", json_text_or(arguments, "policy", NULL), why);
}

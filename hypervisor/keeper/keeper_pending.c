// SPDX-License-Identifier: Apache-2.0
// The supervisor applies the pending changes before any boot, so it makes no difference who has
// caused that. It keeps the VM's lock, its sockets and its tap devices meanwhile.
//
//   checks ─► actions ─► vm.json ─► the boot ─► the guest runs: the former boot files go
//     │                               │
//     └─► the VM boots as it was ◄────┘ the changes are pending again, with the problem
//
// A change must not be what keeps a VM down after a reboot or a failure of its host.
#include <sys/param.h>

#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/keeper/keeper_devices.h"
#include "hypervisor/keeper/keeper_screen.h"
#include "hypervisor/keeper/keeper_state.h"
#include "hypervisor/link/side_loop.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/files/vm_changes.h"
#include "hypervisor/vm/files/vm_pending.h"
#include "hypervisor/vm/log/vm_log.h"

enum { WHY_BYTES = 2 * PATH_MAX };

static void note_problem(struct keeper *keeper, const char *problem)
{
    struct vm *vm = keeper->vm;
    TEXT(why, WHY_BYTES);
    vm_log("the VM boots with its former settings: %s", problem);
    text_copy(vm->pending_problem, sizeof(vm->pending_problem), problem);
    if (!keeper_description_store(keeper, &why))
        vm_log_failure(&why);
    if (vm->pending != NULL)
        vm_event(vm->directory, vm->id, EVENT_WARNING, "vm.pending",
                 "boots without its pending changes: %s", problem);
}

// All that was prepared for the last life is about to be ended, and must not lose anything by that.
bool keeper_pending_is_due(struct keeper *keeper)
{
    if (!keeper_settings_catch_up(keeper) || !vm_pending_is_due(keeper->vm))
        return false;
    if (!keeper_description_is_ours(keeper) || keeper->description.is_due) {
        vm_log(
            "the VM boots with its former settings: its vm.json cannot be written at the moment");
        return false;
    }
    keeper_nvram_close(keeper);
    const char *problem = keeper_nvram_find_hindrance(keeper);
    if (!memory_is_zero(keeper->exports.is_foreign, keeper->exports.count * sizeof(bool)))
        problem = "with a disk on other storage, the VM must be stopped and started";
    if (problem != NULL)
        note_problem(keeper, problem);
    return problem == NULL;
}

// Viewers stay connected unless the screen is another one.
static void follow_screen(struct keeper *keeper, const struct machine_options *former)
{
    struct machine_options *machine = &keeper->vm->machine;
    if (machine->hardware.display == former->hardware.display &&
        machine->hardware.engine == former->hardware.engine) {
        machine->files[MACHINE_FILE_SCREEN] = former->files[MACHINE_FILE_SCREEN];
        machine->files[MACHINE_FILE_INPUT] = former->files[MACHINE_FILE_INPUT];
        return;
    }
    side_loop_enter(keeper->shell.loop);
    keeper_screen_close(keeper);
    if (!keeper_screen_open(keeper)) // it has logged the cause
        keeper_screen_close(keeper);
    side_loop_leave(keeper->shell.loop);
}

// Both have the same NICs.
static void adopt(struct keeper *keeper, struct vm *derived)
{
    struct machine_options *machine = &keeper->vm->machine;
    const struct machine_options former = *machine;
    vm_adopt(keeper->vm, derived);
    machine->name = former.name;
    machine->ports[0] = former.ports[0];
    machine->clock = hardware_has_level(&machine->hardware, 2) ? former.clock : NULL;
    for (unsigned i = 0; i < machine->card_count; i++)
        machine->cards[i].held = former.cards[i].held;
    follow_screen(keeper, &former);
    keeper->has_generation = false;
}

static void admit_again(const struct keeper *keeper)
{
    TEXT(why, WHY_BYTES);
    if (!keeper->upcalls->admit(keeper->vm, &why))
        vm_log_failure(&why);
}

// Loads `settled`. An action may have added a disk by its relative name, so it is derived once
// more.
static bool settle(const struct keeper *keeper, struct vm *settled, struct text *why)
{
    static struct vm next;
    if (!vm_pending_next(&next, keeper->vm, why))
        return false;
    next.here = keeper->vm->here;
    bool is_done = keeper->upcalls->admit(&next, why) && keeper->upcalls->settle(&next, why) &&
                   vm_derive(settled, &next, vm_describe(&next), why);
    next.here = -1;
    vm_unload(&next);
    return is_done;
}

bool keeper_pending_try(struct keeper *keeper)
{
    static struct vm settled;
    const struct vm *vm = keeper->vm;
    TEXT(why, WHY_BYTES);
    if (!vm_pending_is_due(vm))
        return false;
    if (!settle(keeper, &settled, &why)) {
        admit_again(keeper);
        note_problem(keeper, why.bytes);
        return false;
    }
    keeper->trial = (struct keeper_trial){.undo = vm_changes_between(&settled, vm, false),
                                          .tried = vm_pending_select(vm, false),
                                          .added_bytes = vm->memory.added_bytes,
                                          .cpu_features = vm->machine.hardware.cpu_features,
                                          .was_pending = vm->pending != NULL};
    adopt(keeper, &settled);
    return true;
}

static void end_trial(struct keeper_trial *trial)
{
    json_object_put(trial->undo);
    json_object_put(trial->tried);
    *trial = (struct keeper_trial){.undo = NULL};
}

void keeper_pending_undo(struct keeper *keeper, const char *problem)
{
    static struct vm former;
    struct keeper_trial *trial = &keeper->trial;
    TEXT(why, WHY_BYTES);
    if (vm_changes_apply(&former, keeper->vm, trial->undo, &why)) {
        former.memory.added_bytes = trial->added_bytes;
        vm_pending_replace(&former, json_object_get(trial->tried));
        former.machine.hardware.cpu_features = trial->cpu_features;
        adopt(keeper, &former);
        admit_again(keeper);
        note_problem(keeper, problem);
    } else {
        vm_log_failure(&why);
    }
    end_trial(trial);
}

void keeper_pending_confirm(struct keeper *keeper)
{
    const struct vm *vm = keeper->vm;
    if (vm->memory.added_bytes != 0) // it has booted with its former address map
        keeper_order(keeper, ORDER_GROW,
                     MIN(vm->memory.added_bytes, machine_spare_memory(&vm->machine)));
    if (keeper->trial.was_pending) {
        vm_pending_remove_files(vm);
        vm_event(vm->directory, vm->id, EVENT_INFO, "vm.pending",
                 "has booted with its pending changes");
    }
    end_trial(&keeper->trial);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/start_checks.h"

#include <fcntl.h>

#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/host/host_fitness.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_check.h"

// A vm.json that was edited by hand has passed no check. What both engines would refuse is left to
// the engine, as in earlier releases.
static bool suits_engine(const struct vm *vm, struct text *why)
{
    const struct machine_options *machine = &vm->machine;
    struct machine_options on_qemu = *machine;
    TEXT(ignored, 1); // the engine gives its own reason
    if (machine->hardware.engine == HARDWARE_ENGINE_QEMU)
        return (machine->pages != GUEST_PAGES_KSM ||
                engine_can(engine_of(machine), machine, ENGINE_MERGED_PAGES, why)) &&
               vm_check_hardware(machine, why);
    on_qemu.hardware.engine = HARDWARE_ENGINE_QEMU;
    return !vm_check_hardware(&on_qemu, &ignored) || vm_check_hardware(machine, why);
}

static bool has_qemu(const struct vm *vm, struct text *why)
{
    return vm->machine.hardware.engine != HARDWARE_ENGINE_QEMU ||
           engine_of(&vm->machine)->check_host(&vm->machine, why);
}

// A fail-over gives a replica its files by a revert. After a kill, some of them may be missing.
static bool has_no_revert(const struct vm *vm, struct text *why)
{
    CLEANUP_CLOSE int revert =
        vm_open(vm, MACHINE_SNAPSHOTS "/.reverting", O_PATH | O_DIRECTORY, 0);
    if (revert >= 0)
        text_fail(why, CODE_VM_INCOMPLETE,
                  "%s: a fail-over or a revert to a snapshot was interrupted; repeat it",
                  vm->directory);
    return revert < 0;
}

static bool owns_macs(const struct vm *vm, struct text *why)
{
    return card_pool_check(vm, vm_id_find, why);
}

enum {
    REAL = START_NOW | START_INCOMING,
    FORECASTS = START_FORECAST | START_OWN_FORECAST,
};

// Whatever refuses a real start has its forecast. The planner models maintenance mode and memory.
static const struct {
    bool (*passes)(const struct vm *vm, struct text *why);
    unsigned occasions;
} checks[] = {
    {suits_engine, REAL | FORECASTS},
    {has_qemu, REAL | FORECASTS},
    {has_no_revert, REAL | START_OWN_FORECAST},
    {vm_access_check_all, REAL | START_OWN_FORECAST},
    {maintenance_admits, REAL},
    {owns_macs, REAL | START_OWN_FORECAST},
    // The supervisor fails for these as it takes them.
    {host_fitness_check, FORECASTS},
    {host_fitness_check_all_files, START_OWN_FORECAST},
};

bool start_checks_pass(const struct vm *vm, enum start_occasion occasion, struct text *why)
{
    for (size_t i = 0; i < sizeof(checks) / sizeof(checks[0]); i++) {
        if ((checks[i].occasions & occasion) != 0 && !checks[i].passes(vm, why))
            return false;
    }
    return true;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/power/start_here.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/memory.h"
#include "hypervisor/engine/engine.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/link/moving/arrival.h"
#include "hypervisor/link/moving/saved_state.h"
#include "hypervisor/manage/cluster/stale_claims.h"
#include "hypervisor/manage/cluster/start_checks.h"
#include "hypervisor/manage/host/cpu_baseline.h"
#include "hypervisor/manage/memory/pool.h"
#include "hypervisor/operations/boot/firmware.h"
#include "hypervisor/operations/power/launch.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/hardware/bridge.h"
#include "hypervisor/vm/nvram/uefi_files.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm_drives.h"

static bool settle_baseline(struct vm *vm, const struct remarks *remarks, struct text *why)
{
    CLEANUP_FREE struct cpu_nodes *nodes = memory_new(sizeof(*nodes));
    const struct hardware *hardware = &vm->machine.hardware;
    bool is_new =
        hardware->cpu > HARDWARE_CPU_HOST && hardware->cpu_features.baseline != hardware->cpu;
    char volume[PATH_MAX];
    TEXT(ignored, 1); // only for a hint
    if (!cpu_baseline_settle(vm, why))
        return false;
    if (is_new && cpu_baseline_applies(&vm->machine) && cpu_volume_of(vm->directory, volume) &&
        cpu_volume_read_nodes(volume, nodes, &ignored))
        cpu_nodes_hint_unrecorded(nodes, remarks);
    return true;
}

// A guest is better off without its CD than not running. On a full volume the description keeps the
// image's name, but the supervisor gets the one in memory.
static void eject_lost_media(struct vm *vm, const struct remarks *remarks)
{
    for (unsigned drive = 0; drive < MACHINE_CDROMS_MAX; drive++) {
        TEXT(how, 2 * PATH_MAX);
        TEXT(problem, 2 * PATH_MAX);
        if (!vm_medium_is_lost(vm, drive, &how))
            continue;
        remark_warning(remarks, "%s starts with an empty drive: %s", vm->name, how.bytes);
        vm_event(vm->directory, vm->id, EVENT_WARNING, "ha.eject", "is started without its CD: %s",
                 how.bytes);
        if (!vm_medium_set(vm, drive, NULL, &problem) || !vm_save(vm, vm->directory, &problem))
            remark_problem(remarks, "%s", problem.bytes);
    }
}

static bool settle(struct vm *vm, const struct remarks *remarks, struct text *why)
{
    eject_lost_media(vm, remarks);
    return start_checks_pass(vm, START_NOW, why) && vm_settle_here(vm, why) &&
           memory_pool_admit(vm, why) && card_pool_claim(vm, vm_id_find, why) &&
           settle_baseline(vm, remarks, why);
}

// A supervisor that died with its host, or was killed, could not say so itself.
static void record_lost_run(const struct vm *vm)
{
    struct run_record record;
    run_record_read(vm, &record);
    if (record.end == RUN_OPEN)
        vm_event(vm->directory, vm->id, EVENT_ERROR, "vm.crash",
                 "had crashed on %s: that host failed, or the VM's supervisor was killed",
                 record.node);
}

// The supervisor says the same, but only in its log.
static void warn_of_bridges(const struct machine_options *machine, const struct remarks *remarks)
{
    CLEANUP_PATHS struct paths warnings = {.count = 0};
    for (unsigned i = 0; i < machine->card_count; i++) {
        if (machine->cards[i].tap == NULL)
            bridge_find_warnings(machine->cards[i].bridge, machine->cards[i].vlan, &warnings);
    }
    for (size_t i = 0; i < warnings.count; i++)
        remark_problem(remarks, "%s", warnings.each[i]);
}

bool start_here_boot(struct vm *vm, bool is_forced, const struct remarks *remarks, struct text *why)
{
    if (is_forced)
        saved_state_release_detached(vm);
    if (!settle(vm, remarks, why))
        return failure_or(why, CODE_START);
    if (vm_is_saved(vm) && !is_forced)
        return failure(why, CODE_VM_SAVED,
                       "%s: the VM is saved; continue it with `lunvm restore`, or discard the "
                       "saved state and boot it with `lunvm start --force`",
                       vm->name);
    if (!vm_remove_file(vm, VM_STATE) || !vm_remove_file(vm, VM_SPOOL))
        return failure(why, code_of_errno(errno), "%s: %s", vm->directory, strerror(errno));
    if (vm->machine.hardware.uefi == HARDWARE_UEFI_SECURE && !uefi_has_keys(vm))
        firmware_warn_of_certificates(&vm->machine.hardware, remarks);
    warn_of_bridges(&vm->machine, remarks);
    record_lost_run(vm);
    stale_claims_ask_last_host(vm);
    vm_prepare_for_full_volume(vm);
    return vm_mark_running(vm, why) ? launch_supervisor(vm, NULL, remarks, why)
                                    : failure_or(why, CODE_START);
}

bool start_here_continue(struct vm *vm, const char *snapshot, const struct state_reading *reading,
                         const struct remarks *remarks, struct text *why)
{
    const struct arrival_wish wish = {snapshot, reading->is_eager, reading->bytes_per_s};
    if (!settle(vm, remarks, why) || !vm_mark_running(vm, why))
        return failure_or(why, CODE_START);
    CLEANUP_FREE struct arrival *arrival = memory_new(sizeof(*arrival));
    if (arrival_open(arrival, vm, &wish) && engine_of(&vm->machine)->can_receive(arrival, vm))
        return launch_supervisor(vm, arrival, remarks, why);
    arrival_end(arrival);
    return failure(why, code_or(&arrival->why, CODE_START), "%s", arrival->why.bytes);
}

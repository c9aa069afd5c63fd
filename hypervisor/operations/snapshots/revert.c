// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/snapshots/revert.h"

#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/node_name.h"
#include "base/host/paths.h"
#include "base/host/stop_request.h"
#include "base/memory.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/link/moving/saved_state.h"
#include "hypervisor/link/vm_presence.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/operations/jobs.h"
#include "hypervisor/operations/power/start.h"
#include "hypervisor/operations/power/stop.h"
#include "hypervisor/operations/snapshots/revert_checks.h"
#include "hypervisor/operations/snapshots/revert_job.h"
#include "hypervisor/operations/snapshots/snapshot_take.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/storage/moving/outside_disks.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/job/job_lock.h"

// The snapshot has its own description, perhaps with another engine.
static bool check_bandwidth(const struct vm *vm, const struct revert_wish *wish, struct text *why)
{
    const char *name = wish->snapshot;
    if (wish->start.reading.bytes_per_s == 0)
        return true;
    CLEANUP_FREE struct vm *then = memory_new(sizeof(*then));
    char path[VM_PATH_BYTES];
    TEXT(ignored, 1); // the revert reads it again, and tells
    snapshot_path(vm, name, VM_DESCRIPTION, path);
    CLEANUP_CLOSE int input =
        snapshot_has(vm, name, SNAPSHOT_STATE) ? vm_open_input(path, &ignored) : -1;
    if (input < 0 || !vm_read(then, input, path, vm->directory, &ignored))
        return true;
    bool can = target_require(then, ENGINE_LAZY_RESTORE, why);
    vm_unload(then);
    return can;
}

static bool check_stopped(const struct vm *vm, const char *name, struct text *why)
{
    CLEANUP_FREE struct vm *then = memory_new(sizeof(*then));
    if (!vm_is_saved(vm))
        return snapshot_check_revert(vm, name, why);
    if (!outside_disks_check_revert(vm, name, then, why))
        return false;
    vm_unload(then);
    return true;
}

static bool revert_stopped(struct vm *vm, const struct revert_wish *wish,
                           const struct remarks *remarks, struct text *why)
{
    if (!vm_take(vm, why) || !check_stopped(vm, wish->snapshot, why))
        return failure_or(why, CODE_SNAPSHOT);
    return check_bandwidth(vm, wish, why) &&
           (revert_job_run(vm, wish->snapshot, remarks, why) || failure_or(why, CODE_SNAPSHOT));
}

// For a VM that ran before a revert which has failed; `outcome` follows its name. In another
// process, because a failed start leaves the description and the locks of this one in use.
static bool boot_after(struct vm *vm, const char *outcome, struct text *why)
{
    cleanup_close_descriptor(&vm->lock);
    cleanup_close_descriptor(&vm->here);
    if (starter_run(&(struct start_order){.directory = vm->directory, .id = vm->id}, NULL, NULL,
                    why))
        return failure(why, CODE_SNAPSHOT, "%s %s, and has booted again", vm->name, outcome);
    return failure(why, CODE_SNAPSHOT, "%s %s, and was not booted again: %s", vm->name, outcome,
                   why->bytes);
}

static bool start_reverted(struct vm *vm, bool has_run, const struct revert_wish *wish,
                           const struct remarks *remarks, struct text *why)
{
    bool has_memory = snapshot_has(vm, wish->snapshot, SNAPSHOT_STATE);
    if ((!has_memory && !has_run) ||
        start_taken(vm, has_memory ? wish->snapshot : NULL, &wish->start, remarks, why))
        return true;
    failure_remark(why, CODE_START, remarks);
    if (!has_memory)
        return failure(why, CODE_START, "%s was reverted, but has not started again", vm->name);
    if (has_run)
        return boot_after(vm, "was reverted without its memory", why);
    return failure(why, CODE_SNAPSHOT,
                   "%s: the disks were reverted, but the guest did not continue; remove the cause "
                   "and revert again, or boot it with `lunvm start`",
                   vm->name);
}

// Neither Ctrl-C nor a lost terminal ends the command while the VM is off.
static bool stop_and_revert(struct vm *vm, const struct revert_wish *wish,
                            const struct remarks *remarks, struct text *why)
{
    struct stop_request stop;
    char directory[PATH_MAX]; // a failed revert may leave `vm` unloaded
    text_copy(directory, sizeof(directory), vm->directory);
    stop_request_init(&stop);
    if (!stop_for_restart(vm, remarks, why))
        return false;
    uint32_t stamp = revert_stamp_files(vm);
    if (revert_stopped(vm, wish, remarks, why))
        return start_reverted(vm, true, wish, remarks, why);
    failure_remark(why, CODE_SNAPSHOT, remarks);
    if (vm->lock >= 0 && revert_stamp_files(vm) == stamp)
        return boot_after(vm, "was powered off but not reverted", why);
    return failure(why, CODE_SNAPSHOT,
                   "%s was powered off, and may be partly reverted; revert it again", directory);
}

static bool revert_running_here(struct vm *vm, const struct revert_wish *wish,
                                const struct remarks *remarks, struct text *why)
{
    CLEANUP_FREE struct vm *then = memory_new(sizeof(*then));
    if (!revert_check_running(vm, wish->snapshot, then, why))
        return failure_or(why, CODE_SNAPSHOT);
    bool may_start =
        start_check_again(vm, then, why) && jobs_check_site(vm->directory, remarks, why);
    vm_unload(then);
    return may_start && check_bandwidth(vm, wish, why) && stop_and_revert(vm, wish, remarks, why);
}

// Only the VM's host can tell whether it could run the snapshot, so that one does all the work.
static bool revert_running_on(const char *host, const struct vm *vm, const struct revert_wish *wish,
                              const struct remarks *remarks, struct text *why)
{
    const struct start_order order = {
        .directory = vm->directory, .id = vm->id, .snapshot = wish->snapshot, .wish = wish->start};
    job_lock_leave_all();
    return (snapshot_find(vm, wish->snapshot, why) &&
            host_request_start(host, &order, remarks, why)) ||
           failure_or(why, CODE_SNAPSHOT);
}

bool revert_run(struct vm *vm, const struct revert_wish *wish, const struct remarks *remarks,
                struct text *why)
{
    struct vm_runner runner = {.is_running = false};
    if (wish->start.is_forced)
        vm_presence_find(vm, &runner);
    bool runs = runner.is_running && runner.error == 0;
    if (runs && node_name_is_own(runner.node))
        return revert_running_here(vm, wish, remarks, why);
    if (runs && !wish->stays_here)
        return revert_running_on(runner.node, vm, wish, remarks, why);
    return revert_stopped(vm, wish, remarks, why) && start_reverted(vm, false, wish, remarks, why);
}

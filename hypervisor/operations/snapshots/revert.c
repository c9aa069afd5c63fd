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
#include "hypervisor/operations/power/start.h"
#include "hypervisor/operations/power/stop.h"
#include "hypervisor/operations/snapshots/revert_checks.h"
#include "hypervisor/operations/snapshots/snapshot_take.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/storage/moving/outside_disks.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/snapshot_tree.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_parts.h"

// A shared CD image is not part of a snapshot, and may have been removed since, or have stayed on
// the volume that the VM has left.
static bool eject_missing_medium(struct vm *vm, unsigned drive, const struct remarks *remarks,
                                 struct text *why)
{
    const char *file = vm->machine.cdroms[drive].file;
    struct stat medium, home;
    if (file == NULL)
        return true;
    bool exists = stat(file, &medium) == 0;
    if (exists ? stat(vm->directory, &home) != 0 || home.st_dev == medium.st_dev : errno != ENOENT)
        return true;
    remark_warning(remarks, "the CD image %s %s, so the drive is empty", file,
                   exists ? "is not on the VM's volume" : "no longer exists");
    return vm_medium_set(vm, drive, NULL, why) && vm_save(vm, vm->directory, why);
}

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

static void note_detached(const struct vm *vm, const struct paths *before,
                          const struct remarks *remarks)
{
    struct stat found;
    for (size_t i = 0; i < before->count; i++) {
        if (vm_find_disk(vm, before->each[i]) == -1 && stat(before->each[i], &found) == 0)
            remark_note(remarks,
                        "The snapshot does not use %s, which is detached now and keeps its data; "
                        "see `lunvm disk list %s`.",
                        before->each[i], vm->name);
    }
}

static bool revert_stopped(struct vm *vm, const struct revert_wish *wish,
                           const struct remarks *remarks, struct text *why)
{
    if (!vm_take(vm, why) || !check_stopped(vm, wish->snapshot, why))
        return failure_or(why, CODE_SNAPSHOT);
    if (!check_bandwidth(vm, wish, why))
        return false;
    CLEANUP_PATHS struct paths attached = {.count = 0};
    for (unsigned i = 0; i < vm->disk_count; i++)
        paths_add(&attached, vm->disks[i]);
    saved_state_release_detached(vm);
    int state = snapshot_lock_state(vm, true);
    bool is_reverted = outside_disks_revert(vm, wish->snapshot, why);
    cleanup_close_descriptor(&state);
    if (!is_reverted)
        return failure_or(why, CODE_SNAPSHOT);
    note_detached(vm, &attached, remarks);
    snapshot_note_done(vm, &(struct snapshot_note){.name = wish->snapshot, .is_current = true},
                       remarks);
    if (!eject_missing_medium(vm, 0, remarks, why) || !eject_missing_medium(vm, 1, remarks, why))
        return failure_or(why, CODE_SNAPSHOT);
    return true;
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
    bool may_start = start_check_again(vm, then, why);
    vm_unload(then);
    return may_start && check_bandwidth(vm, wish, why) && stop_and_revert(vm, wish, remarks, why);
}

// Only the VM's host can tell whether it could run the snapshot, so that one does all the work.
static bool revert_running_on(const char *host, const struct vm *vm, const struct revert_wish *wish,
                              const struct remarks *remarks, struct text *why)
{
    const struct start_order order = {
        .directory = vm->directory, .id = vm->id, .snapshot = wish->snapshot, .wish = wish->start};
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

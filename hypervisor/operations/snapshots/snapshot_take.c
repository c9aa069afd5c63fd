// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/snapshots/snapshot_take.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/host/stop_request.h"
#include "base/memory.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/operations/boot/firmware.h"
#include "hypervisor/operations/freeze.h"
#include "hypervisor/operations/hold.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/snapshot_tree.h"
#include "hypervisor/vm/files/vm_notes.h"
#include "hypervisor/vm/job/remains.h"

enum { WHY_BYTES = PATH_MAX + 500 };

static bool take_frozen(const struct vm *vm, const struct snapshot_order *order,
                        struct snapshot_result *result, const struct remarks *remarks,
                        struct text *why)
{
    const char *name = order->name;
    struct freeze freeze;
    TEXT(of_freeze, WHY_BYTES);
    TEXT(of_thaw, WHY_BYTES);
    snapshot_prepare_maps(vm);
    bool is_frozen = freeze_begin(&freeze, vm, &of_freeze);
    bool is_made = hold_run_snapshot(vm, order, why);
    bool has_held = freeze_end(&freeze, &of_thaw);
    *result = (struct snapshot_result){is_made, !is_frozen || !has_held};
    if (is_made && is_frozen && has_held)
        remark_note(remarks, "%s: created snapshot %s with the guest's file systems frozen",
                    vm->name, name);
    else if (is_made)
        remark_note(remarks, "%s: created snapshot %s (crash-consistent): %s", vm->name, name,
                    is_frozen ? "the freeze may not have held" : of_freeze.bytes);
    if (has_held)
        return is_made || failure_or(why, CODE_SNAPSHOT);
    if (!is_made)
        failure_remark(why, CODE_SNAPSHOT, remarks);
    return failure(why, of_thaw.code, "%s: %s", vm->name, of_thaw.bytes);
}

static bool take_disks(const struct vm *vm, const struct snapshot_wish *wish,
                       struct snapshot_result *result, const struct remarks *remarks,
                       struct text *why)
{
    struct vm_runner runner;
    SNAPSHOT_ORDER(order);
    if (!snapshot_order_make(&order, vm, wish->name, why))
        return failure_or(why, CODE_SNAPSHOT);
    firmware_flush(vm, remarks);
    vm_find_runner(vm, &runner);
    if (runner.is_running && !wish->is_state)
        return take_frozen(vm, &order, result, remarks, why);
    if (runner.is_running)
        snapshot_prepare_maps(vm);
    if (!hold_run_snapshot(vm, &order, why))
        return failure_or(why, CODE_SNAPSHOT);
    *result = (struct snapshot_result){true, runner.is_running || vm_is_saved(vm)};
    remark_note(remarks, "%s: created snapshot %s%s", vm->name, wish->name,
                result->is_crash_consistent ? " (crash-consistent)" : "");
    return true;
}

static bool parse_description(const char *typed, struct vm_notes *notes, struct text *why)
{
    return (vm_notes_parse(notes, typed, why) &&
            strlen(notes->text) <= SNAPSHOT_DESCRIPTION_BYTES_MAX) ||
           failure(why, CODE_USAGE, "a description is UTF-8 text of at most %d bytes",
                   SNAPSHOT_DESCRIPTION_BYTES_MAX);
}

void snapshot_note_done(const struct vm *vm, const struct snapshot_note *note,
                        const struct remarks *remarks)
{
    TEXT(why, WHY_BYTES);
    if (!snapshot_tree_update(vm, note, &why))
        remark_warning(remarks, "the tree of snapshots and their descriptions were not updated: %s",
                       why.bytes);
}

bool snapshot_take(struct vm *vm, const struct snapshot_wish *wish, struct snapshot_result *result,
                   const struct remarks *remarks, struct text *why)
{
    CLEANUP_FREE struct vm_notes *notes = memory_new(sizeof(*notes));
    struct stop_request stop;
    JOB_LOCK(lock);
    VM_JOB(job);
    *result = (struct snapshot_result){.has_disks_only = false};
    if ((wish->description != NULL && !parse_description(wish->description, notes, why)) ||
        (wish->memory != NULL && !target_require(vm, ENGINE_MOVES, why)) ||
        (*vm->id != '\0' && !job_lock_take(&lock, vm->directory, vm->id, JOB_COPY, true, why)))
        return false;
    CLEANUP_CLOSE int state = snapshot_lock_state(vm, false);
    stop_request_init(&stop);
    if ((state >= 0 && !vm_reload(vm, why)) || !snapshot_prepare(vm, wish->name, why) ||
        !vm_job_begin(&job, VM_JOB_SNAPSHOT, vm, why))
        return failure_or(why, CODE_SNAPSHOT);
    bool is_done = wish->memory != NULL ? memory_copy_run(vm, COPY_TO_SNAPSHOT, wish->name,
                                                          wish->memory, &stop, remarks, why)
                                        : take_disks(vm, wish, result, remarks, why);
    if (is_done && !wish->is_state)
        snapshot_note_done(vm, &(struct snapshot_note){wish->name, notes->text, .is_current = true},
                           remarks);
    return remains_end_snapshot(&job, is_done);
}

bool snapshot_describe(const struct vm *vm, const char *name, const char *description,
                       struct text *why)
{
    CLEANUP_FREE struct vm_notes *notes = memory_new(sizeof(*notes));
    return parse_description(description, notes, why) &&
           snapshot_tree_update(vm, &(struct snapshot_note){name, notes->text, false}, why);
}

bool snapshot_remove(const struct vm *vm, const char *name, struct text *why)
{
    VM_JOB(job);
    return (snapshot_find(vm, name, why) && vm_job_begin(&job, VM_JOB_SNAPSHOT, vm, why) &&
            remains_end_snapshot(&job, snapshot_delete(vm, name, why))) ||
           failure_or(why, CODE_SNAPSHOT);
}

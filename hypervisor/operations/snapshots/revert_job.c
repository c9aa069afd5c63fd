// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/snapshots/revert_job.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/link/moving/saved_state.h"
#include "hypervisor/operations/snapshots/snapshot_take.h"
#include "hypervisor/storage/moving/outside_disks.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/snapshot_tree.h"
#include "hypervisor/vm/events/vm_event.h"
#include "hypervisor/vm/job/remains.h"
#include "hypervisor/vm/log/vm_log.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/vm_drives.h"
#include "hypervisor/vm/vm_parts.h"

enum { WHY_BYTES = 2 * PATH_MAX };

// A shared CD image is not part of a snapshot, and may have been removed since, or have stayed on
// the volume that the VM has left.
static bool eject_missing_medium(struct vm *vm, unsigned drive, const struct remarks *remarks,
                                 struct text *why)
{
    TEXT(how, 2 * PATH_MAX);
    if (!vm_medium_is_lost(vm, drive, &how))
        return true;
    remark_warning(remarks, "%s, so the drive is empty", how.bytes);
    return vm_medium_set(vm, drive, NULL, why) && vm_save(vm, vm->directory, why);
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

static bool revert_files(struct vm *vm, const char *snapshot, const struct remarks *remarks,
                         struct text *why)
{
    CLEANUP_PATHS struct paths attached = {.count = 0};
    for (unsigned i = 0; i < vm->disk_count; i++)
        paths_add(&attached, vm->disks[i]);
    saved_state_release_detached(vm);
    int state = snapshot_lock_state(vm, true);
    bool is_reverted = outside_disks_revert(vm, snapshot, why);
    cleanup_close_descriptor(&state);
    if (!is_reverted)
        return false;
    note_detached(vm, &attached, remarks);
    snapshot_note_done(vm, &(struct snapshot_note){.name = snapshot, .is_current = true}, remarks);
    return eject_missing_medium(vm, 0, remarks, why) && eject_missing_medium(vm, 1, remarks, why);
}

// --- the job -------------------------------------------------------------------------------------

// A revert gives each disk that it replaces another inode. One that is missing counts as 0.
static bool stamp_disks(const struct vm *vm, uint64_t *stamp, struct text *why)
{
    uint32_t sum = 0;
    for (unsigned i = 0; i < vm->disk_count; i++) {
        struct stat file = {.st_ino = 0};
        if (lstat(vm->disks[i], &file) != 0 && errno != ENOENT)
            return failure(why, code_of_errno(errno), "%s: %s", vm->disks[i], strerror(errno));
        sum = crc32c(sum, &file.st_ino, sizeof(file.st_ino));
    }
    *stamp = sum;
    return true;
}

// The lock names its holder at each change, and the run's record is durable before a guest writes.
static void note_holders(const struct vm *vm, char lock[VM_GROUP_BYTES], char run[VM_GROUP_BYTES])
{
    struct vm_runner holder;
    struct run_record record;
    run_record_read(vm, &record);
    text_copy(lock, VM_GROUP_BYTES, vm_find_last_holder(vm, &holder) ? holder.group : "");
    text_copy(run, VM_GROUP_BYTES, record.group);
}

static bool is_untouched(const struct vm *vm, const struct vm_job_record *record, bool by_locks)
{
    char lock[VM_GROUP_BYTES], run[VM_GROUP_BYTES];
    note_holders(vm, lock, run);
    return strcmp(run, record->run_group) == 0 &&
           (!by_locks || (*lock != '\0' && strcmp(lock, record->lock_group) == 0));
}

static bool give_up(const struct vm_job *job, const struct vm *vm)
{
    vm_event(vm->directory, vm->id, EVENT_WARNING, "vm.snapshot.revert",
             "has been used since its revert to %s was interrupted, and may be partly reverted",
             job->record.source);
    return true;
}

static bool complete(struct vm_job *job, struct vm *vm, struct text *why)
{
    struct vm_job_record *record = &job->record;
    uint64_t stamp;
    if (!stamp_disks(vm, &stamp, why))
        return false;
    CLEANUP_CLOSE int begun = vm_open(vm, MACHINE_SNAPSHOTS "/.reverting", O_PATH, 0);
    if (stamp == record->disks_stamp && begun < 0)
        return true;
    if (!is_untouched(vm, record, true))
        return give_up(job, vm);
    if (job->vm != NULL)
        return failure(why, CODE_BUSY, "the service or the next command completes the revert");
    if (!vm_take(vm, why))
        return false;
    if (!is_untouched(vm, record, false))
        return give_up(job, vm);
    note_holders(vm, record->lock_group, record->run_group);
    return (vm_job_save(job, why) && snapshot_check_revert(vm, record->source, why) &&
            revert_files(vm, record->source, &vm_log_remarks, why)) ||
           why->code == CODE_NO_SNAPSHOT;
}

bool revert_settle(struct vm_job *job, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    char directory[PATH_MAX];
    if (job->record.is_committed)
        return remains_settle_snapshot(job, why);
    if (!vm_job_find_vm(job, directory, why) || !vm_load(vm, directory, why))
        return why->code == CODE_NO_VM;
    text_copy(vm->id, sizeof(vm->id), job->record.vm_id);
    // The lunfs of a killed command may still be at work.
    bool is_done = snapshot_wait_for_lock(vm, why) && vm_reload(vm, why) && complete(job, vm, why);
    vm_unload(vm);
    return is_done && remains_settle_snapshot(job, why);
}

bool revert_job_run(struct vm *vm, const char *snapshot, const struct remarks *remarks,
                    struct text *why)
{
    VM_JOB(job);
    TEXT(left, WHY_BYTES);
    text_copy(job.record.source, sizeof(job.record.source), snapshot);
    note_holders(vm, job.record.lock_group, job.record.run_group);
    if (!stamp_disks(vm, &job.record.disks_stamp, why) ||
        !vm_job_begin(&job, VM_JOB_REVERT, vm, why))
        return false;
    bool is_done = job.record.is_committed = revert_files(vm, snapshot, remarks, why);
    bool has_record = job.lock >= 0;
    if (!vm_job_end(&job, revert_settle, &left) && !is_done && has_record)
        text_add(why, "; %s", left.bytes);
    return is_done;
}

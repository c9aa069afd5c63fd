// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/job/remains.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/machine_files.h"

enum { WHY_BYTES = 2 * PATH_MAX };

bool remains_settle_creation(struct vm_job *job, struct text *why)
{
    return machine_directory_remove_unfinished(job->directory, why);
}

bool remains_make_directory(const char *target,
                            bool (*fill)(void *context, const char *partial, struct text *why),
                            void *context, struct text *why)
{
    VM_JOB(job);
    TEXT(left, WHY_BYTES); // the job stays, and `lunvm tasks` shows this
    if (!vm_job_begin_creation(&job, target, why))
        return false;
    bool is_made = machine_directory_make(target, fill, context, why);
    if (job.lock >= 0)
        vm_job_end(&job, remains_settle_creation, &left);
    return is_made;
}

bool remains_settle_snapshot(struct vm_job *job, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    char directory[PATH_MAX];
    TEXT(problem, WHY_BYTES);
    if (vm_job_find_vm(job, directory, &problem) && vm_find(vm, directory, &problem)) {
        text_copy(vm->id, sizeof(vm->id), job->record.vm_id);
        return snapshot_tidy(vm, *job->record.snapshot != '\0' ? job->record.snapshot : job->id,
                             why);
    }
    if (problem.code != CODE_NO_VM)
        text_fail(why, problem.code, "%s", problem.bytes);
    return problem.code == CODE_NO_VM;
}

bool remains_end_snapshot(struct vm_job *job, bool is_done)
{
    TEXT(left, WHY_BYTES); // the job stays, and `lunvm tasks` shows this
    vm_job_end(job, remains_settle_snapshot, &left);
    return is_done;
}

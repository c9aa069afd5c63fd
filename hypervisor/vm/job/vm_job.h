// SPDX-License-Identifier: Apache-2.0
// A change of a VM that takes several steps (rule 123). Its command stores what it is going to do
// before the first step, and ends by calling the one function that completes or undoes that kind of
// job. If the command dies, or that function fails, the record stays, and another process calls the
// same function (hypervisor/operations/recovery).
//
//   VOLUME/.lunvm/jobs/ID.json   the record
//                      lock      whoever works on a job has locked a byte that follows from its ID
//
// A job has no record if its user is not root, or its VM is on no volume or on a full one. Then
// only its own command ends it. What returns false has put one sentence into `why`.
#pragma once

#include "base/host/paths.h"
#include "hypervisor/store/json_folder.h"
#include "hypervisor/vm/job/job_lock.h"
#include "hypervisor/vm/vm.h"

struct remarks;

enum vm_job_kind {
    VM_JOB_DELETE,
    VM_JOB_UNDELETE,
    VM_JOB_RENAME,
    VM_JOB_RELOCATE,
    VM_JOB_DISK_ADD,
    VM_JOB_DISK_MOVE,
    VM_JOB_CREATE,   // also by a clone, an import or a restore
    VM_JOB_SNAPSHOT, // one is taken or deleted
    VM_JOB_REVERT,
    VM_JOB_DECLARE,
    VM_JOB_MIGRATE, // this and the next are recorded only to be listed: the supervisor ends them
    VM_JOB_SAVE,
    VM_JOB_KINDS, // also that of a later release
};

enum { VM_JOB_WORD_BYTES = 32, VM_JOB_PROBLEM_BYTES = 1024 };

struct vm_job_record {
    struct json_object *stored;
    // vm_job_begin sets these.
    char kind[VM_JOB_WORD_BYTES];
    char vm_id[PERSISTENT_ID_BYTES], vm_first[FILE_IDENTITY_TEXT_BYTES];
    char place[PATH_MAX];                // of the VM then, below the mount point
    char folder_id[PERSISTENT_ID_BYTES]; // of jobs/, which has another on a copy of the volume
    char host[HOST_NAME_MAX + 1];
    uint64_t started_ms;
    char problem[VM_JOB_PROBLEM_BYTES]; // why the last attempt has not ended it; "": there was none
    bool was_adopted;                   // a process other than its command has tried to end it

    bool is_committed;          // it is known that it can only be completed
    bool skips_ha;              // Pacemaker is not told
    char destination[PATH_MAX]; // the VM's new directory
    struct paths new_disks;     // names in the VM's directory
    // A disk that moves. Both files are named as in vm.json. The source has its ID here only if it
    // is to be removed; the target has its ID from just before the switch.
    char source[PATH_MAX], target[PATH_MAX];
    char source_id[PERSISTENT_ID_BYTES], target_id[PERSISTENT_ID_BYTES];
    char snapshot[VM_JOB_WORD_BYTES]; // that is needed only until the job ends
    // A revert, whose `source` is the snapshot: the VM's disks, lock and last run when it began.
    uint64_t disks_stamp;
    char lock_group[VM_GROUP_BYTES], run_group[VM_GROUP_BYTES];
    struct json_object *settings; // that a VM gets back with its directory, or is declared to have
};

struct vm_job {
    struct vm_job_record record;
    enum vm_job_kind kind;
    char id[PERSISTENT_ID_BYTES];
    char volume[PATH_MAX];
    char directory[PATH_MAX];      // of the VM when the job began
    const struct vm *vm;           // of the job's own command; NULL in any other process
    const struct remarks *remarks; // may be NULL
    struct json_folder folder;     // closed if there is no record
    int lock;                      // of the record
    struct job_lock vm_lock;
};

// Leaves the record, as a kill does.
void vm_job_close(struct vm_job *job);
#define VM_JOB(name)                                                                               \
    __attribute__((cleanup(vm_job_close))) struct vm_job name = {.folder.descriptor = -1,          \
                                                                 .lock = -1}

// The caller has filled in what the kind needs. Takes the VM's job lock, unless the command has it.
bool vm_job_begin(struct vm_job *job, enum vm_job_kind kind, const struct vm *vm, struct text *why);
// For a VM that does not exist yet. The job's ID stands in for the VM's.
bool vm_job_begin_creation(struct vm_job *job, const char *target, struct text *why);
// After a change of the record.
bool vm_job_save(struct vm_job *job, struct text *why);

// Completes or undoes a job, wherever that has stopped, and can be repeated. With CODE_BUSY it has
// only come too early.
typedef bool vm_job_settler(struct vm_job *job, struct text *why);
// Removes the record if `settle` succeeds. Closes the job in any case.
bool vm_job_end(struct vm_job *job, vm_job_settler *settle, struct text *why);
// For a job that has left nothing to complete or undo.
bool vm_job_settle_nothing(struct vm_job *job, struct text *why);

// --- for a settler -------------------------------------------------------------------------------

// Where the VM is now. CODE_NO_VM means that it is on no mounted volume.
bool vm_job_find_vm(const struct vm_job *job, char directory[PATH_MAX], struct text *why);
// Whether the VM is at `path`: 1, 0, or -1 with a sentence in `why`.
int vm_job_is_vm_at(const struct vm_job *job, const char *path, struct text *why);
// Gives `vm` only the ID, and the directory and name of then. There is nothing to unload.
void vm_job_recall_vm(const struct vm_job *job, struct vm *vm);

// --- the jobs of other processes -----------------------------------------------------------------

// Adds their IDs.
bool vm_jobs_list(const char *volume, struct paths *ids, struct text *why);

enum vm_job_state {
    VM_JOB_UNREADABLE, // with a sentence in `why`
    VM_JOB_ENDED,
    VM_JOB_RUNNING,
    VM_JOB_ABANDONED,
};
// Takes no lock, and writes nothing.
enum vm_job_state vm_job_read(struct vm_job *job, const char *volume, const char *id,
                              struct text *why);
// An abandoned job is the caller's from now on, with its VM's job lock, until vm_job_end or
// vm_job_close. While another job is in the way, it counts as running.
enum vm_job_state vm_job_adopt(struct vm_job *job, const char *volume, const char *id,
                               struct text *why);

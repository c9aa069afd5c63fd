// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/declared.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/host/mount_type.h"
#include "base/text.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/operations/subcommand.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/events/vm_event.h"

enum { WHY_BYTES = 2 * PATH_MAX, ADOPT_TRIES = 200, REST_MS = 10 };

static declared_completer *completer;

bool declared_begin(struct vm_job *job, const char *id, struct json_object *declaration,
                    struct text *why)
{
    static struct vm vm;
    char directory[PATH_MAX];
    job->record.settings = declaration;
    if (!vm_id_find(id, NULL, directory, why) || !vm_find(&vm, directory, why))
        return false;
    text_copy(vm.id, sizeof(vm.id), id);
    return vm_job_begin(job, VM_JOB_DECLARE, &vm, why);
}

bool declared_end(struct vm_job *job, int code)
{
    bool stays = job->lock >= 0 && (code == CODE_FILE || code == CODE_PROGRAM_FAILED ||
                                    code == CODE_VOLUME_UNAVAILABLE || code == CODE_DAEMON_SLOW);
    if (stays)
        vm_job_close(job);
    else
        vm_job_end(job, vm_job_settle_nothing, NULL);
    return stays;
}

void declared_set_completer(declared_completer *complete)
{
    completer = complete;
}

static bool complete(struct vm *vm, void *declaration, const struct remarks *remarks,
                     struct text *why)
{
    (void)remarks;
    return completer(vm, declaration) || failure(why, CODE_CHANGE, "repeat `lunvm declare`");
}

// A second attempt could come after the user's later changes, and undo them. So a failure ends the
// job too, and its event tells it.
bool declared_settle(struct vm_job *job, struct text *why)
{
    char directory[PATH_MAX];
    TEXT(in_event, WHY_BYTES);
    if (completer == NULL)
        return failure(why, CODE_BUSY, "the service completes it");
    if (!vm_job_find_vm(job, directory, why))
        return why->code == CODE_NO_VM;
    TEXT(nested, NAME_MAX);
    text_add(&nested, "%s", getenv(COMMAND_EVENT_NESTED_VARIABLE) ?: "");
    unsetenv(COMMAND_EVENT_NESTED_VARIABLE); // it gets an event of its own
    subcommand_run(&(struct subcommand){"declare rest", directory, .work = complete,
                                        .context = job->record.settings},
                   &in_event);
    if (nested.length > 0)
        setenv(COMMAND_EVENT_NESTED_VARIABLE, nested.bytes, 1);
    return true;
}

// The lock of a dead command's record may go a moment after that of its VM.
static bool adopt(struct vm_job *job, const char *volume, const char *id, struct text *why)
{
    enum vm_job_state state = vm_job_adopt(job, volume, id, why);
    for (int i = 0; state == VM_JOB_RUNNING && i < ADOPT_TRIES; i++) {
        vm_job_close(job);
        poll(NULL, 0, REST_MS);
        state = vm_job_adopt(job, volume, id, why);
    }
    return state == VM_JOB_ABANDONED;
}

// `volume` gets the VM's, and `found` the IDs of the jobs there that declare it.
static void list_declarations(const char *directory, const char *id, struct paths *volume,
                              struct paths *found)
{
    CLEANUP_PATHS struct paths jobs = {.count = 0};
    TEXT(ignored, 1); // the service meets the same problem, and logs it
    mount_type_find_volume(directory, volume);
    if (volume->count > 0)
        vm_jobs_list(volume->each[0], &jobs, &ignored);
    for (size_t i = 0; i < jobs.count; i++) {
        VM_JOB(seen);
        vm_job_read(&seen, volume->each[0], jobs.each[i], &ignored);
        if (seen.kind == VM_JOB_DECLARE && strcmp(seen.record.vm_id, id) == 0)
            paths_add(found, jobs.each[i]);
    }
}

bool declared_is_unfinished(const char *directory, const char *id)
{
    CLEANUP_PATHS struct paths volume = {.count = 0}, jobs = {.count = 0};
    list_declarations(directory, id, &volume, &jobs);
    return jobs.count > 0;
}

void declared_catch_up(const char *directory, const char *id, bool changes)
{
    CLEANUP_PATHS struct paths volume = {.count = 0}, jobs = {.count = 0};
    TEXT(ignored, 1); // the service meets the same problem, and logs it
    if (completer != NULL || changes)
        list_declarations(directory, id, &volume, &jobs);
    for (size_t i = 0; i < jobs.count; i++) {
        VM_JOB(job);
        if (!adopt(&job, volume.each[0], jobs.each[i], &ignored))
            continue;
        vm_job_end(&job, completer != NULL ? declared_settle : vm_job_settle_nothing, &ignored);
        if (completer == NULL)
            vm_event(directory, id, EVENT_WARNING, "vm.declare",
                     "has been changed since a declaration was interrupted; repeat that");
    }
}

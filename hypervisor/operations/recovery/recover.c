// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/recovery/recover.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/mount_health.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/operations/declared.h"
#include "hypervisor/operations/deleting/delete.h"
#include "hypervisor/operations/deleting/undelete.h"
#include "hypervisor/operations/devices/attach.h"
#include "hypervisor/operations/moving/disk_move.h"
#include "hypervisor/operations/rename.h"
#include "hypervisor/operations/snapshots/revert_job.h"
#include "hypervisor/vm/catalog/vm_remains.h"
#include "hypervisor/vm/job/remains.h"
#include "hypervisor/vm/job/vm_job.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/trash/trash.h"

enum { PATIENCE_MS = 15000, WHY_BYTES = 3 * PATH_MAX };

static vm_job_settler *const settlers[VM_JOB_KINDS] = {
    [VM_JOB_DELETE] = delete_settle,           [VM_JOB_UNDELETE] = undelete_settle,
    [VM_JOB_RENAME] = rename_settle,           [VM_JOB_RELOCATE] = rename_settle,
    [VM_JOB_DISK_ADD] = attach_settle,         [VM_JOB_DISK_MOVE] = disk_move_settle,
    [VM_JOB_CREATE] = remains_settle_creation, [VM_JOB_SNAPSHOT] = remains_settle_snapshot,
    [VM_JOB_REVERT] = revert_settle,           [VM_JOB_DECLARE] = declared_settle,
    [VM_JOB_MIGRATE] = vm_job_settle_nothing,  [VM_JOB_SAVE] = vm_job_settle_nothing,
};

// The lock on a name is a file, which a killed command leaves.
static bool settle_and_free_names(struct vm_job *job, struct text *why)
{
    TEXT(busy, WHY_BYTES); // whoever has the name now removes that file
    if (!settlers[job->kind](job, why))
        return false;
    machine_directory_remove_unfinished(job->directory, &busy);
    if (*job->record.destination != '\0')
        machine_directory_remove_unfinished(job->record.destination, &busy);
    return true;
}

// One that has only come too early is no failure.
static bool settle(struct vm_job *job, struct text *why)
{
    TEXT(subject, WHY_BYTES);
    TEXT(problem, WHY_BYTES);
    text_add(&subject, "an interrupted `lunvm %s` of %s", job->record.kind, job->directory);
    if (!job->record.was_adopted) { // first, because this attempt may hang
        TEXT(ignored, 1);           // the next command tries as well
        job->record.was_adopted = true;
        vm_job_save(job, &ignored);
    }
    if (vm_job_end(job, settle_and_free_names, &problem) || problem.code == CODE_BUSY)
        return true;
    text_fail(why, problem.code, "%s cannot be ended yet: %s", subject.bytes, problem.bytes);
    return false;
}

// --- the service ---------------------------------------------------------------------------------

bool recover_volume(const char *volume, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    TEXT(unlisted, WHY_BYTES);
    trash_tend(volume, why);
    vm_jobs_list(volume, &ids, why->length == 0 ? why : &unlisted);
    for (size_t i = 0; i < ids.count; i++) {
        VM_JOB(job);
        TEXT(problem, WHY_BYTES);
        if (vm_job_adopt(&job, volume, ids.each[i], &problem) == VM_JOB_ABANDONED &&
            job.kind < VM_JOB_KINDS)
            settle(&job, &problem);
        if (why->length == 0 && problem.length > 0)
            text_fail(why, problem.code, "%s", problem.bytes);
    }
    return why->length == 0;
}

// --- a command -----------------------------------------------------------------------------------

struct turn {
    const char *volume, *directory;
    struct paths ids;
};

static bool is_own(const struct turn *turn, const struct vm_job *job)
{
    TEXT(ignored, 1); // the command fails for the same cause
    return strcmp(job->directory, turn->directory) == 0 ||
           vm_job_is_vm_at(job, turn->directory, &ignored) > 0;
}

static void take_jobs(const struct turn *turn, bool takes_own, struct json_object *result)
{
    for (size_t i = 0; i < turn->ids.count; i++) {
        VM_JOB(job);
        TEXT(problem, WHY_BYTES);
        if (vm_job_adopt(&job, turn->volume, turn->ids.each[i], &problem) != VM_JOB_ABANDONED ||
            job.kind == VM_JOB_KINDS || job.kind == VM_JOB_DECLARE ||
            is_own(turn, &job) != takes_own || (!takes_own && job.record.was_adopted))
            continue;
        bool is_deletion = (job.kind == VM_JOB_DELETE || job.kind == VM_JOB_CREATE) &&
                           vm_remains_exist(turn->directory);
        if (!settle(&job, &problem) && takes_own)
            json_add_text(result, "problem", problem.bytes);
        else if (takes_own && is_deletion)
            json_add_flag(result, "deleted", access(turn->directory, F_OK) != 0 && errno == ENOENT);
    }
}

static struct json_object *take_turn(const void *context)
{
    const struct turn *turn = context;
    struct json_object *result = json_object_new_object();
    TEXT(ignored, 1); // it is no matter of this command, and the service logs it
    take_jobs(turn, true, result);
    trash_tend(turn->volume, &ignored);
    take_jobs(turn, false, result);
    return result;
}

// In a child, because a job may need Pacemaker or another volume, and those may hang.
bool recover_before_change(const char *directory, const struct remarks *remarks)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    struct turn turn = {.directory = directory};
    TEXT(ignored, 1); // the service logs it
    if (geteuid() == 0)
        mount_type_list_volumes(&volumes);
    turn.volume = paths_find_holder(&volumes, directory);
    if (turn.volume == NULL)
        return false;
    vm_jobs_list(turn.volume, &turn.ids, &ignored);
    CLEANUP_JSON struct json_object *result = turn.ids.count > 0 || trash_is_due(turn.volume)
                                                  ? background_run(take_turn, &turn, PATIENCE_MS)
                                                  : NULL;
    paths_deinit(&turn.ids);
    if (json_string(result, "problem") != NULL)
        remark_problem(remarks, "%s", json_text(result, "problem"));
    return json_flag(result, "deleted");
}

// --- the list ------------------------------------------------------------------------------------

static void describe(const struct vm_job *job, enum vm_job_state state, struct json_object *row)
{
    bool has_problem = state == VM_JOB_ABANDONED && *job->record.problem != '\0';
    json_add_text(row, "id", job->id);
    json_add_text(row, "command", job->record.kind);
    json_add_text(row, "directory", job->directory);
    json_add_text(row, "vm_id", job->kind != VM_JOB_CREATE ? job->record.vm_id : NULL);
    json_add_text(row, "node", job->record.host);
    json_add_number(row, "started_ms", job->record.started_ms);
    json_add_text(row, "state", state == VM_JOB_RUNNING ? "running" : "interrupted");
    json_add_text(row, "error", has_problem ? job->record.problem : NULL);
}

static void describe_volume(const char *volume, struct json_object *rows, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    struct mount_health health;
    mount_health_read(volume, &health);
    if (health.state != MOUNT_RUNNING)
        text_add(why, "the volume is %s", mount_state_name(health.state));
    else
        vm_jobs_list(volume, &ids, why);
    for (size_t i = 0; i < ids.count; i++) {
        VM_JOB(job);
        TEXT(problem, WHY_BYTES);
        enum vm_job_state state = vm_job_read(&job, volume, ids.each[i], &problem);
        if (state == VM_JOB_RUNNING || state == VM_JOB_ABANDONED)
            describe(&job, state, json_append_object(rows));
        else if (why->length == 0)
            text_add(why, "%s", problem.bytes);
    }
}

void recover_describe_jobs(struct json_object *rows, struct json_object *problems)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    if (geteuid() == 0)
        mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        TEXT(why, WHY_BYTES);
        TEXT(sentence, WHY_BYTES);
        describe_volume(volumes.each[i], rows, &why);
        text_add(&sentence, "jobs on %s may be missing: %s", volumes.each[i], why.bytes);
        if (why.length > 0)
            json_append_text(problems, sentence.bytes);
    }
}

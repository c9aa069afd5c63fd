// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/backup/job_snapshots.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/host/path_beneath.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/operations/snapshots/snapshot_take.h"
#include "hypervisor/operations/subcommand.h"
#include "hypervisor/vm/machine_files.h"

// The job's random ID keeps a snapshot that a user has named from being taken for the job's.
static void add_prefix(const struct job_settings *settings, struct text *name)
{
    text_add(name, "backup-%.8s-", settings->id);
}

void job_snapshot_name(const struct job_settings *settings, const struct candidate *vm,
                       const char *backup, struct text *name)
{
    const struct job_disk *disks = settings->excluded_disks.items;
    uint32_t sum = settings->compress;
    for (size_t i = 0; i < settings->excluded_disks.count; i++) {
        if (strcmp(disks[i].vm_id, vm->id.text) == 0)
            sum += crc32c(0, disks[i].id, strlen(disks[i].id));
    }
    add_prefix(settings, name);
    text_add(name, "%s", backup);
    if (sum != 0)
        text_add(name, "-%x", sum);
}

static void open_snapshots(const struct candidate *vm, struct json_folder *folder)
{
    struct text path;
    text_init(&path, folder->path, sizeof(folder->path));
    text_add(&path, "%s/" MACHINE_SNAPSHOTS, vm->directory);
    folder->descriptor = path_named_open(folder->path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, 0);
}

void job_snapshot_identify(const struct candidate *vm, const char *name, struct text *identity)
{
    struct persistent_id found;
    JSON_FOLDER(snapshots);
    open_snapshots(vm, &snapshots);
    CLEANUP_CLOSE int snapshot =
        snapshots.descriptor < 0
            ? -1
            : path_beneath_open(snapshots.descriptor, name, O_PATH | O_DIRECTORY, 0);
    if (snapshot < 0 || persistent_id_read(snapshot, &found) != 0)
        return;
    text_add(identity, "%s %s", name, found.first);
}

static bool drop(struct vm *vm, void *name, const struct remarks *remarks, struct text *why)
{
    (void)remarks;
    return snapshot_remove(vm, name, why);
}

bool job_snapshots_drop(const struct job_settings *settings, const struct candidate *vm,
                        const char *kept, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    JSON_FOLDER(snapshots);
    TEXT(prefix, JOB_SNAPSHOT_BYTES);
    add_prefix(settings, &prefix);
    open_snapshots(vm, &snapshots);
    bool is_done = paths_add_entries(&names, snapshots.descriptor, ".") == 0 || errno == ENOENT ||
                   json_folder_fail(&snapshots, "", why);
    for (size_t i = 0; i < names.count; i++) {
        char *name = names.each[i];
        const struct subcommand deletion = {"snapshot delete", vm->id.text, name, drop,
                                            .context = name};
        TEXT(ignored, 1); // only the first failure is told
        if (strncmp(name, prefix.bytes, prefix.length) == 0 &&
            (kept == NULL || strcmp(name, kept) != 0))
            is_done &= subcommand_run(&deletion, is_done ? why : &ignored);
    }
    return is_done;
}

struct taking {
    struct snapshot_result result; // first, because it is copied back
    struct snapshot_wish wish;
};

static bool take(struct vm *vm, void *context, const struct remarks *remarks, struct text *why)
{
    struct taking *taking = context;
    return snapshot_take(vm, &taking->wish, &taking->result, remarks, why);
}

// If this host dies meanwhile, the next run thaws the guest that "freezing" names. A freeze that
// has ended early still gives a snapshot, which is crash-consistent.
bool job_snapshot_take(struct backup_job *job, const struct candidate *vm, const char *name,
                       bool *is_crash_consistent, struct text *why)
{
    struct taking taking = {.wish.name = name};
    const struct subcommand creation = {
        "snapshot create", vm->id.text, name, take, &taking, .result_bytes = sizeof(taking.result)};
    TEXT(problem, 3 * PATH_MAX);
    layout_string_set(&job->state.freezing, vm->directory);
    bool is_noted = backup_job_save_state(job, why);
    layout_string_set(&job->state.freezing, NULL);
    if (!is_noted)
        return false;
    bool is_made = subcommand_run(&creation, &problem) || problem.code == CODE_THAW;
    *is_crash_consistent = taking.result.is_crash_consistent;
    if (!is_made)
        text_fail(why, problem.code, "%s", problem.bytes);
    return is_made && backup_job_save_state(job, why);
}

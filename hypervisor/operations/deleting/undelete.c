// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/deleting/undelete.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/plural.h"
#include "fs/protocol/command_event.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/settings/saved_jobs.h"
#include "hypervisor/manage/settings/saved_protection.h"
#include "hypervisor/operations/rename.h"
#include "hypervisor/vm/card_pool.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/name_lock.h"
#include "hypervisor/vm/status/run_record.h"
#include "hypervisor/vm/trash/trash.h"

enum { WHY_BYTES = 3 * PATH_MAX };

// --- finding -------------------------------------------------------------------------------------

bool undelete_list(struct layout_list *entries, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    if (geteuid() != 0)
        return failure(why, CODE_PERMISSION, "permission denied: only root has a trash");
    mount_type_list_volumes(&volumes);
    if (volumes.count == 0)
        return failure(why, CODE_NO_VOLUME, "no lunfs volume is mounted on this node");
    for (size_t i = 0; i < volumes.count; i++) {
        TEXT(problem, WHY_BYTES);
        if (!trash_list(volumes.each[i], entries, &problem) && why->length == 0)
            text_fail(why, problem.code, "%s", problem.bytes);
    }
    return why->length == 0;
}

static bool is_meant(const struct trash_entry *entry, const char *wish)
{
    char id[PERSISTENT_ID_BYTES];
    TEXT(directory, 2 * PATH_MAX);
    text_add(&directory, "%s%s/", entry->volume, entry->place);
    return (persistent_id_parse(wish, id) && strcmp(id, entry->vm_id) == 0) ||
           strcmp(wish, basename(entry->place)) == 0 ||
           (strlen(wish) + 1 >= directory.length &&
            strncmp(wish, directory.bytes, strlen(wish)) == 0);
}

// A name might also be that of a VM which could not be listed; an ID is certain. Of several
// with one ID, the newest is meant.
static const struct trash_entry *find(const char *wish, struct layout_list *entries,
                                      struct text *why)
{
    const struct trash_entry *found = NULL;
    char id[PERSISTENT_ID_BYTES];
    TEXT(unlisted, WHY_BYTES);
    bool is_complete = undelete_list(entries, &unlisted);
    for (size_t i = 0; i < entries->count; i++) {
        const struct trash_entry *entry = (const struct trash_entry *)entries->items + i;
        if (!is_meant(entry, wish))
            continue;
        if (found != NULL && strcmp(found->vm_id, entry->vm_id) != 0) {
            failure(why, CODE_AMBIGUOUS,
                    "%s: the trash has several such VMs; give an ID of `lunvm trash list`", wish);
            return NULL;
        }
        if (found == NULL || entry->deleted_s > found->deleted_s)
            found = entry;
    }
    if (found != NULL && (is_complete || persistent_id_parse(wish, id)))
        return found;
    if (is_complete)
        failure(why, CODE_NO_VM, "%s: the trash has no such VM; `lunvm trash list` shows them",
                wish);
    else
        failure(why, unlisted.code, "%s%s", unlisted.bytes,
                found != NULL ? "; give the VM's ID" : "");
    return NULL;
}

// --- restoring -----------------------------------------------------------------------------------

// A fail-back can have brought a VM with that ID.
static bool check_id_is_free(const struct trash_entry *entry, struct text *why)
{
    char directory[PATH_MAX];
    TEXT(search, WHY_BYTES);
    if (vm_id_find(entry->vm_id, NULL, directory, &search))
        return failure(why, CODE_EXISTS, "%s has the ID of this VM; delete that one first",
                       directory);
    return search.code == CODE_NO_VM || failure(why, search.code, "%s", search.bytes);
}

static bool prepare_destination(const struct trash_entry *entry, const char *name,
                                char destination[PATH_MAX], struct text *why)
{
    const char *former = basename(entry->place);
    char last[NAME_MAX + 1];
    struct text path;
    TEXT(folder, PATH_MAX);
    if (name != NULL && (*name == '\0' || *name == '.' || strchr(name, '/') != NULL))
        return failure(why, CODE_USAGE,
                       "invalid name '%s': it must not be empty, begin with a dot, or be a path",
                       name);
    text_add(&folder, "%.*s", (int)(former - entry->place), entry->place);
    text_init(&path, destination, PATH_MAX);
    text_add(&path, "%s%s%s", entry->volume, folder.bytes, name != NULL ? name : former);
    if (access(destination, F_OK) == 0)
        return failure(why, CODE_EXISTS, "%s already exists; give the VM another name",
                       destination);
    if (errno != ENOENT)
        return failure(why, code_of_errno(errno), "%s: %s", destination, strerror(errno));
    // It is not made here, because its permissions may have kept the VM private.
    CLEANUP_CLOSE int parent = path_named_parent(destination, last);
    return (parent >= 0 ||
            failure(why, code_of_errno(parent), "%s%s: %s; create this folder again first",
                    entry->volume, folder.bytes, path_beneath_error_text(parent))) &&
           machine_directory_check_new(destination, why);
}

struct inspection {
    const struct vm *vm;
    const struct remarks *remarks;
};

// A VM in the trash protects no file outside its directory.
static bool warn_of_file(void *context, const struct vm_use *use)
{
    const struct inspection *inspection = context;
    const struct vm *vm = inspection->vm;
    TEXT(problem, WHY_BYTES);
    if (access(use->file, F_OK) != 0)
        remark_warning(inspection->remarks, "%s needs %s: %s", vm->name, use->file,
                       strerror(errno));
    else if (use->parents_error != 0)
        remark_warning(inspection->remarks, "%s needs %s, which cannot be read with its parents",
                       vm->name, use->file);
    else if (use->kind == VM_USE_DISK && vm_inside(vm, use->file) == NULL &&
             !vm_uses_check_none(&(struct vm_uses_query){.path = use->file, .except = vm},
                                 &problem))
        remark_warning(inspection->remarks, "%s", problem.bytes);
    return true;
}

static void inspect(const char *directory, const struct remarks *remarks)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    TEXT(problem, WHY_BYTES);
    if (vm_load(vm, directory, &problem)) {
        vm_id_note(vm);
        vm_uses_list(vm, warn_of_file, &(struct inspection){vm, remarks});
        card_pool_claim(vm, vm_id_find, &problem);
        vm_unload(vm);
    }
    if (problem.length > 0)
        remark_warning(remarks, "%s", problem.bytes);
}

// A repeat leaves out what has been restored, which the user may have changed since.
bool undelete_settle(struct vm_job *job, struct text *why)
{
    struct json_object *settings = job->record.settings;
    struct restoring restoring = {.remarks = job->remarks, .keeps_jobs = true};
    int is_back = job->record.is_committed ? 1 : vm_job_is_vm_at(job, job->record.destination, why);
    if (is_back <= 0 || settings == NULL)
        return is_back >= 0;
    job->record.is_committed = true;
    saved_jobs_restore(settings, &restoring);
    if (restoring.failed_count == 0)
        saved_jobs_select(settings, "");
    saved_protection_apply(job->record.vm_id, &restoring);
    return restoring_end(&restoring, why);
}

static bool take_out(const struct trash_entry *entry, const struct vm *vm, struct vm_job *job,
                     char directory[PATH_MAX], struct text *why)
{
    const char *destination = job->record.destination;
    struct name_lock lock;
    if (!vm_job_begin(job, VM_JOB_UNDELETE, vm, why) || !name_lock_acquire(&lock, destination, why))
        return false;
    run_record_set_protected(vm, false); // its resource is gone
    bool is_out = trash_take_out(entry, destination, why);
    name_lock_release(&lock);
    if (is_out)
        text_copy(directory, PATH_MAX, destination);
    return is_out;
}

bool undelete_run(const char *wish, const char *name, char directory[PATH_MAX],
                  const struct remarks *remarks, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    TRASH_ENTRIES(entries);
    VM_JOB(job);
    TEXT(left, WHY_BYTES);
    *directory = '\0';
    const struct trash_entry *entry = find(wish, &entries, why);
    if (entry == NULL || !check_id_is_free(entry, why) || !vm_find(vm, entry->path, why))
        return false;
    vm->name = basename(entry->place);
    if (!prepare_destination(entry, name, job.record.destination, why))
        return false;
    job.remarks = remarks;
    job.record.settings = json_object_get(entry->settings);
    if (!take_out(entry, vm, &job, directory, why)) {
        if (job.vm != NULL)
            vm_job_end(&job, undelete_settle, &left);
        return false;
    }
    vm_id_remember(entry->vm_id, directory);
    command_event_note_vm(directory);
    inspect(directory, remarks);
    return vm_job_end(&job, undelete_settle, &left) ||
           failure(why, left.code, "%s is back, but %s; that is tried again", directory,
                   left.bytes);
}

// --- giving up -----------------------------------------------------------------------------------

bool undelete_give_up(const char *wish, const struct remarks *remarks, struct text *why)
{
    TRASH_ENTRIES(entries);
    TEXT(unlisted, WHY_BYTES);
    if (wish != NULL) {
        const struct trash_entry *entry = find(wish, &entries, why);
        return entry != NULL && trash_purge(entry, why);
    }
    bool is_complete = undelete_list(&entries, &unlisted);
    for (size_t i = 0; i < entries.count; i++) {
        TEXT(problem, WHY_BYTES);
        if (!trash_purge((const struct trash_entry *)entries.items + i, &problem) &&
            problem.code != CODE_NO_VM)
            return failure(why, problem.code, "%s", problem.bytes);
    }
    if (is_complete || entries.count > 0)
        remark_note(remarks, "deleted %zu VM%s for good", entries.count, plural_s(entries.count));
    return is_complete || failure(why, unlisted.code, "%s", unlisted.bytes);
}

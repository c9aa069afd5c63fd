// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/ha/volume_switch.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/protocol/annex/annex_holders.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/operations/jobs.h"
#include "hypervisor/operations/power/host_steps.h"
#include "hypervisor/store/home.h"
#include "hypervisor/store/store.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/vm.h"

struct volume_work {
    char mount[PATH_MAX];
    struct cib cib; // unread if Pacemaker does not run here
    bool is_mounted, is_removal, is_forced;
    const struct remarks *remarks;
};

static bool is_below(const char *path, const char *mount)
{
    return path != NULL && strncmp(path, mount, strlen(mount)) == 0 && path[strlen(mount)] == '/';
}

static bool has_file_on(const struct vm *vm, const char *mount)
{
    bool has_file = is_below(vm->directory, mount) || is_below(vm->machine.cdroms[0].file, mount) ||
                    is_below(vm->machine.cdroms[1].file, mount);
    for (unsigned i = 0; i < vm->disk_count; i++)
        has_file = has_file || is_below(vm->disks[i], mount);
    return has_file;
}

// Unused disks do not count: earlier releases removed a volume once its disks were detached.
static bool needs_volume(struct vm *vm, const char *mount)
{
    vm_id_note(vm);
    return has_file_on(vm, mount) || snapshot_has_annex_on(vm, mount);
}

// The files of a VM that cannot be loaded are unknown.
static bool check_not_running(const struct volume_work *work, const char *directory,
                              const struct text *problem, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    struct vm_runner runner = {.is_running = false};
    TEXT(ignored, 1); // it has just been deleted, or its LUN has failed
    if (vm_find(vm, directory, &ignored))
        vm_find_runner(vm, &runner);
    if (runner.is_running)
        text_fail(why, CODE_HOST_NOT_EMPTY, "%s is running, and may use %s: %s", vm->name,
                  work->mount, problem->bytes);
    return !runner.is_running;
}

// `left` is NULL, or from jobs_list_left.
static bool check_vm(const struct volume_work *work, const char *directory,
                     struct json_object *left, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    const struct xml *resource = resources_find_vm(&work->cib, directory);
    struct vm_runner runner;
    TEXT(problem, 2 * PATH_MAX);
    if (!vm_load(vm, directory, &problem))
        return check_not_running(work, directory, &problem, why);
    vm_find_runner(vm, &runner);
    bool is_wanted = resource != NULL && resources_wants_running(&work->cib, resource);
    if (has_file_on(vm, work->mount) && (runner.is_running || is_wanted))
        text_fail(why, CODE_HOST_NOT_EMPTY, "%s uses %s; stop or save it, or move its storage",
                  vm->name, work->mount);
    else if (work->is_removal && needs_volume(vm, work->mount))
        text_fail(why, CODE_HOST_NOT_EMPTY,
                  "%s has files on %s; run `lunvm volume empty`, or delete it", vm->name,
                  work->mount);
    else if (json_string(left, vm->id) != NULL)
        text_fail(why, CODE_HOST_NOT_EMPTY,
                  "the jobs or HA settings of %s have not followed it from %s; run `lunvm volume "
                  "empty`",
                  vm->name, work->mount);
    vm_unload(vm);
    return why->length == 0;
}

// A directory that was handed over to another site is no VM here, and keeps its annexes.
static bool check_no_annexes(const struct volume_work *work, struct text *why)
{
    CLEANUP_PATHS struct paths annexes = {.count = 0};
    if (work->is_removal && work->is_mounted &&
        (errno = -annex_list_on(work->mount, &annexes)) != 0)
        return failure_of_errno(why, work->mount);
    if (annexes.count > 0)
        text_fail(why, CODE_HOST_NOT_EMPTY,
                  "snapshots on other volumes have disks on %s; run `lunvm volume empty`",
                  work->mount);
    return annexes.count == 0;
}

static bool check_unused(const struct volume_work *work, struct text *why)
{
    CLEANUP_PATHS struct paths directories = {.count = 0};
    TEXT(ignored, 1); // a volume whose LUN has failed must be removable
    bool keeps_jobs = work->is_removal && !work->is_forced;
    CLEANUP_JSON struct json_object *left =
        keeps_jobs ? jobs_list_left(work->mount, false, &ignored) : NULL;
    vm_names_list(NULL, &directories, &ignored);
    for (size_t i = 0; i < directories.count; i++) {
        if (!check_vm(work, directories.each[i], left, why))
            return false;
    }
    return check_no_annexes(work, why);
}

static bool begin(const char *mount, struct volume_work *work, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    text_copy(work->mount, sizeof(work->mount), mount);
    for (size_t end = strlen(work->mount); end > 1 && work->mount[end - 1] == '/'; end--)
        work->mount[end - 1] = '\0';
    if (work->mount[0] != '/')
        return failure(why, CODE_USAGE,
                       "invalid volume '%s': give the absolute path of its mount point",
                       work->mount);
    shared_volumes(&volumes);
    work->is_mounted = paths_have(&volumes, work->mount);
    if (!cib_read_if_running(&work->cib, why))
        return failure_or(why, CODE_HA);
    return host_step_run_everywhere("ready", "", why) ||
           failure(why, code_or(why, CODE_HOST_STEP), "%s; nothing was changed", why->bytes);
}

static bool is_in_pacemaker(const struct volume_work *work)
{
    return resources_find_volume(&work->cib, work->mount) != NULL;
}

// The last check, because it moves the home.
static bool leave_store(const struct volume_work *work, struct text *why)
{
    char home[PATH_MAX];
    bool has_left = store_leave(work->mount, NULL, home, why);
    if (home[0] != '\0')
        remark_note(work->remarks, "The cluster's settings have moved to %s.", home);
    if (!has_left && work->is_forced)
        remark_warning(work->remarks, "%s", why->bytes);
    return has_left || work->is_forced;
}

static bool take_offline(const struct volume_work *work, struct text *why)
{
    if (!work->is_mounted && !is_in_pacemaker(work))
        return failure(why, CODE_NO_VOLUME, "%s: no lunfs volume is mounted there on this host",
                       work->mount);
    if (!check_unused(work, why))
        return failure(why, code_or(why, CODE_HOST_STEP), "%s; nothing was changed", why->bytes);
    TEXT(problem, STORE_WHY_BYTES);
    if (work->is_removal && !leave_store(work, &problem))
        return failure(why, code_or(&problem, CODE_SETTINGS),
                       "%s; the volume was not removed. With --force, settings on it are given up",
                       problem.bytes);
    if (!host_step_run_everywhere("unmount", work->mount, why))
        return failure(
            why, code_or(why, CODE_HOST_STEP),
            "%s. Remove the cause and repeat this command, or run `lunvm volume online %s`",
            why->bytes, work->mount);
    return true;
}

// The VMs that are left were on the volume itself, or no longer have a disk there.
static bool take_from_pacemaker(struct volume_work *work, struct text *why)
{
    CLEANUP_PATHS struct paths removed = {.count = 0};
    char id[RESOURCE_ID_BYTES];
    struct cib *cib = &work->cib;
    for (struct xml *vm = resources_next_vm(cib, NULL), *next; vm != NULL; vm = next) {
        next = resources_next_vm(cib, vm);
        if (is_below(cib_get(vm, CIB_PARAMETERS, "directory"), work->mount)) {
            paths_add(&removed, xml_get(vm, "id"));
            resources_remove(cib, vm);
        }
    }
    resources_remove_volume(cib, work->mount);
    resources_volume_id(work->mount, id);
    paths_add(&removed, id);
    if (!protection_commit(cib, why))
        return false;
    for (size_t i = 0; i < removed.count; i++)
        protection_forget(removed.each[i]);
    return true;
}

static bool offline(struct volume_work *work, struct text *why)
{
    if (!take_offline(work, why))
        return false;
    remark_note(work->remarks,
                "%s is unmounted on all hosts that are up. A host that boots mounts it again.",
                work->mount);
    return true;
}

static bool online(struct volume_work *work, struct text *why)
{
    if (!host_step_run_everywhere("mount", work->mount, why))
        return failure_or(why, CODE_HOST_STEP);
    remark_note(work->remarks, "%s is mounted on all hosts that are up.", work->mount);
    return true;
}

// The volume may be offline, so that only Pacemaker knows its VMs.
static const char *find_dependent(const struct volume_work *work)
{
    const struct xml *vm = resources_next_vm(&work->cib, NULL);
    while (vm != NULL && !resources_uses_volume(&work->cib, vm, work->mount))
        vm = resources_next_vm(&work->cib, vm);
    return cib_get(vm, CIB_PARAMETERS, "directory");
}

static bool remove_volume(struct volume_work *work, struct text *why)
{
    CLEANUP_PATHS struct paths known = {.count = 0};
    work->is_removal = true;
    if (is_in_pacemaker(work))
        resources_list_volumes(&work->cib, &known);
    if (known.count == 1)
        return failure(
            why, CODE_HOST_STEP,
            "%s is the last volume, which fences the hosts; run `lunvm ha disable` first",
            work->mount);
    if (!work->is_mounted && !work->is_forced && find_dependent(work) != NULL)
        return failure(why, CODE_HOST_NOT_EMPTY,
                       "%s has files on %s; bring the volume online and move or delete the VM, or "
                       "drop the HA settings of the volume's VMs with --force",
                       basename(find_dependent(work)), work->mount);
    if (!take_offline(work, why))
        return false;
    if (is_in_pacemaker(work) && !take_from_pacemaker(work, why))
        return failure_or(why, CODE_HOST_STEP);
    remark_note(
        work->remarks,
        "%s is unmounted and its data is unchanged. Delete its line in /etc/fstab on all hosts.",
        work->mount);
    return true;
}

bool volume_switch(const char *mount, enum volume_way way, bool is_forced,
                   const struct remarks *remarks, struct text *why)
{
    struct volume_work work = {.is_forced = is_forced, .remarks = remarks};
    bool is_done = begin(mount, &work, why) && (way == VOLUME_OFFLINE  ? offline
                                                : way == VOLUME_ONLINE ? online
                                                                       : remove_volume)(&work, why);
    cib_release(&work.cib);
    return is_done;
}

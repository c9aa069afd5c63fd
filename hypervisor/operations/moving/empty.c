// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/moving/empty.h"

#include <errno.h>
#include <fts.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "fs/protocol/annex/annex_holders.h"
#include "fs/protocol/command_event.h"
#include "fs/protocol/csi_folder.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/host/cpu_cluster.h"
#include "hypervisor/manage/plan/relocation.h"
#include "hypervisor/operations/jobs.h"
#include "hypervisor/operations/relocate.h"
#include "hypervisor/operations/rename.h"
#include "hypervisor/store/home.h"
#include "hypervisor/store/record_volume.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/vm.h"

enum { WHY_BYTES = 3 * PATH_MAX, OTHERS_MAX = 100 };

void empty_deinit(struct emptying *emptying)
{
    paths_deinit(&emptying->failures);
    paths_deinit(&emptying->others);
}

// --- one VM --------------------------------------------------------------------------------------

static bool is_on(const char *path, const char *mount)
{
    char real[PATH_MAX];
    return path_is_below(realpath(path, real) != NULL ? real : path, mount);
}

struct searching {
    const char *mount;
    struct text *why;
};

static bool check_elsewhere(void *context, const struct vm_use *use)
{
    const struct searching *searching = context;
    if (!is_on(use->file, searching->mount))
        return true;
    text_fail(searching->why, CODE_FILE_IN_USE, "it uses %s as its %s", use->file,
              vm_use_kind_name(use->kind));
    return false;
}

static const char *find_disk_on(const struct vm_disks *disks, const char *mount)
{
    for (size_t i = 0; i < disks->count; i++) {
        if (is_on(disks->each[i].path, mount))
            return disks->each[i].path;
    }
    return NULL;
}

static bool check_nothing_left(const struct vm *vm, const char *mount, struct text *why)
{
    VM_DISKS(disks);
    if (!vm_disks_read(vm, &disks, why))
        return false;
    const char *disk = find_disk_on(&disks, mount);
    if (disk != NULL)
        text_fail(why, CODE_DISK_OUTSIDE,
                  "its disk %s is missing, or is not a file of the volume; detach it, or use "
                  "`lunvm disk move`",
                  disk);
    else if (snapshot_has_annex_on(vm, mount))
        text_fail(why, CODE_STORAGE,
                  "the disks of its deleted snapshots cannot be removed from %s/" ANNEX_FOLDER
                  "; is that volume read-only?",
                  mount);
    else
        return true;
    return false;
}

// What a move to the VM's own place has left on the volume would stay in each further round.
static bool check_gathered(const char *directory, const char *mount, struct text *why)
{
    static struct vm vm;
    if (!vm_load(&vm, directory, why))
        return false;
    bool is_done = check_nothing_left(&vm, mount, why);
    vm_unload(&vm);
    return is_done;
}

// After a success, `why` may have a warning.
static bool relocate(const struct emptying *emptying, struct vm *vm, const char *target,
                     struct relocate_result *result, struct text *why)
{
    const struct relocate_wish wish = {target, emptying->is_forced, emptying->stop};
    VM_JOB(job);
    TEXT(left, WHY_BYTES);
    if (!rename_begin(&job, VM_JOB_RELOCATE, vm, target, emptying->skips_ha, why))
        return false;
    bool is_done = job.record.is_committed = relocate_run(vm, &wish, result, why);
    if (is_done)
        vm_unload(vm); // Pacemaker may start it now
    if (!vm_job_end(&job, rename_settle, &left) && is_done)
        text_fail(why, left.code, "%s%s", why->length > 0 ? "; " : "", left.bytes);
    return is_done;
}

// A VM that lives elsewhere moves to its own place, which brings its disks into its directory.
static bool move(const struct emptying *emptying, struct vm *vm, bool *has_moved, struct text *why)
{
    char from[PATH_MAX], target[PATH_MAX];
    struct relocate_result result = {.has_stage = false};
    VM_DISKS(disks);
    text_copy(from, sizeof(from), vm->directory);
    text_copy(target, sizeof(target), vm->directory);
    vm_id_note(vm);
    bool lives_there = path_is_below(from, emptying->mount);
    if (lives_there
            ? !relocate_place_on(vm, emptying->successor, !emptying->is_dry_run, target, why)
            : !vm_disks_read(vm, &disks, why))
        return false;
    if (!lives_there && find_disk_on(&disks, emptying->mount) == NULL &&
        !snapshot_has_annex_on(vm, emptying->mount))
        return vm_uses_list(vm, check_elsewhere, &(struct searching){emptying->mount, why});
    if ((!emptying->skips_ha && !jobs_check_protection(vm, target, why)) ||
        (!emptying->is_dry_run && !relocate(emptying, vm, target, &result, why)))
        return false;
    if (emptying->is_dry_run || lives_there || result.has_stage || why->length > 0)
        emptying->report(from, target, why->bytes);
    text_init(why, why->bytes, why->capacity);
    if (!emptying->is_dry_run && !lives_there && !check_gathered(target, emptying->mount, why))
        return false;
    *has_moved = true;
    return true;
}

// Finishes for an earlier move, which was killed or has only warned.
static bool fetch_jobs(const struct emptying *emptying, struct vm *vm, struct json_object *left,
                       struct text *why)
{
    vm_id_note(vm);
    const char *from = json_string(left, vm->id);
    return from == NULL || emptying->is_dry_run ||
           jobs_follow(from, vm->directory, emptying->skips_ha, why);
}

// --- all VMs -------------------------------------------------------------------------------------

static bool move_all(struct emptying *emptying, bool *has_moved, struct text *why)
{
    CLEANUP_PATHS struct paths directories = {.count = 0};
    static struct vm vm;
    paths_deinit(&emptying->failures);
    emptying->failures = (struct paths){.count = 0};
    CLEANUP_JSON struct json_object *left =
        jobs_list_left(emptying->mount, emptying->skips_ha, why);
    if (left == NULL || !vm_names_list(NULL, &directories, why))
        return false;
    for (size_t i = 0; i < directories.count; i++) {
        TEXT(problem, WHY_BYTES);
        TEXT(sentence, WHY_BYTES + PATH_MAX);
        if (stop_request_has_come(emptying->stop)) {
            text_fail(why, CODE_CANCELLED, "the command was cancelled; repeat it to continue");
            return false;
        }
        bool is_loaded = vm_load(&vm, directories.each[i], &problem);
        if (!(is_loaded ? fetch_jobs(emptying, &vm, left, &problem) &&
                              move(emptying, &vm, has_moved, &problem)
                        : !is_on(directories.each[i], emptying->mount))) {
            text_add(&sentence, "%s: %s", directories.each[i], problem.bytes);
            paths_add(&emptying->failures, sentence.bytes);
        }
        if (is_loaded)
            vm_unload(&vm);
    }
    return true;
}

// --- the rest ------------------------------------------------------------------------------------

// Those of the VMs have left with them.
static bool check_annexes(struct emptying *emptying, struct text *why)
{
    CLEANUP_PATHS struct paths annexes = {.count = 0};
    CLEANUP_JSON struct json_object *holders = json_object_new_object();
    if (!emptying->is_dry_run && emptying->failures.count == 0 &&
        (errno = -annex_list_on(emptying->mount, &annexes)) != 0)
        return failure_of_errno(why, emptying->mount);
    if (annexes.count > 0)
        annex_holders_note_all(holders);
    for (size_t i = 0; i < annexes.count; i++) {
        const char *holder = annex_holders_find(holders, annexes.each[i]);
        TEXT(sentence, WHY_BYTES);
        if (holder != NULL && !annex_holders_use_path(holders, annexes.each[i]))
            text_add(
                &sentence,
                "%s: its snapshots expect their disks at another path than %s; if this volume is "
                "only a copy, remove its " ANNEX_FOLDER " with `chattr -R -i` and `rm -r`, "
                "otherwise mount it where it was",
                holder, emptying->mount);
        else if (holder != NULL)
            text_add(&sentence,
                     "%s: its snapshots have disks on %s; fail back to it first, or delete them "
                     "with `lunfs snapshot delete`",
                     holder, emptying->mount);
        else
            text_add(&sentence,
                     "%s has disks of no known snapshot; if every volume is mounted here, remove "
                     "it with `chattr -R -i` and `rm -r`",
                     annexes.each[i]);
        if (!paths_have(&emptying->failures, sentence.bytes))
            paths_add(&emptying->failures, sentence.bytes);
    }
    return true;
}

static bool move_plan(const struct emptying *emptying, const char *name, struct text *why)
{
    CLEANUP_SITE struct site site;
    TEXT(message, WHY_BYTES);
    site_init(&site, name, NULL);
    if (!plan_relocate(&site, emptying->mount, emptying->successor, why))
        return false;
    text_add(&message, "moved the plan %s to %s", name, emptying->successor);
    command_event_step(
        emptying->successor,
        &(struct event_post){.kind = "plan.define", .message = message.bytes, .level = EVENT_INFO});
    return true;
}

// Once no VM is left.
static bool move_plans(struct emptying *emptying, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    if (emptying->failures.count == 0 &&
        !record_list_on(emptying->mount, &plan_records, &names, why))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        TEXT(plan, PATH_MAX);
        TEXT(problem, WHY_BYTES);
        TEXT(sentence, WHY_BYTES + PATH_MAX);
        text_add(&plan, "the plan %s", names.each[i]);
        if (emptying->is_dry_run || move_plan(emptying, names.each[i], &problem)) {
            emptying->report(plan.bytes, emptying->successor, "");
            continue;
        }
        text_add(&sentence, "%s: %s", plan.bytes, problem.bytes);
        paths_add(&emptying->failures, sentence.bytes);
    }
    return true;
}

// Hidden entries of the top folder are the volume's own, except the claims of Kubernetes.
static void list_others(struct emptying *emptying)
{
    char top[PATH_MAX];
    text_copy(top, sizeof(top), emptying->mount);
    FTS *tree =
        fts_open((char *[]){top, NULL}, FTS_PHYSICAL | FTS_NOCHDIR | FTS_NOSTAT | FTS_XDEV, NULL);
    for (FTSENT *entry;
         tree != NULL && emptying->others.count < OTHERS_MAX && (entry = fts_read(tree)) != NULL;) {
        TEXT(description, PATH_MAX + sizeof(VM_DESCRIPTION) + 1);
        text_add(&description, "%s/" VM_DESCRIPTION, entry->fts_path);
        bool is_own = entry->fts_level == 1 && entry->fts_name[0] == '.';
        bool is_snapshots = strcmp(entry->fts_name, MACHINE_SNAPSHOTS) == 0;
        if (entry->fts_info == FTS_DP)
            continue;
        if (entry->fts_info == FTS_D &&
            (is_own || is_snapshots || access(description.bytes, F_OK) == 0))
            fts_set(tree, entry, FTS_SKIP);
        if (is_snapshots || (is_own && strcmp(entry->fts_name, CSI_FOLDER) == 0) ||
            (entry->fts_info != FTS_D && !is_own))
            paths_add(&emptying->others, entry->fts_path);
    }
    if (tree != NULL)
        fts_close(tree);
}

static bool check_no_volume_inside(const char *mount, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        if (path_is_below(volumes.each[i], mount)) {
            text_fail(why, CODE_SETTING, "%s is mounted inside %s; mount it elsewhere",
                      volumes.each[i], mount);
            return false;
        }
    }
    return true;
}

// A VM whose directory has a file of another VM can move once that one has.
bool empty_run(struct emptying *emptying, struct text *why)
{
    char home[PATH_MAX];
    bool has_moved = false;
    if (!check_no_volume_inside(emptying->mount, why) ||
        (!emptying->is_dry_run &&
         !cpu_cluster_pass_on(emptying->mount, emptying->successor, &has_moved, why)))
        return false;
    if (has_moved)
        emptying->report("the CPU baseline", emptying->successor, "");
    do {
        has_moved = false;
        if (!move_all(emptying, &has_moved, why))
            return false;
    } while (has_moved && !emptying->is_dry_run);
    if (!move_plans(emptying, why) || !check_annexes(emptying, why))
        return false;
    list_others(emptying);
    return emptying->is_dry_run || emptying->failures.count > 0 ||
           store_leave(emptying->mount, emptying->successor, home, why);
}

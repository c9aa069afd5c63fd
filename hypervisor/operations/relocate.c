// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/relocate.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/descriptors.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/manage/tolerance/standby.h"
#include "hypervisor/operations/hold.h"
#include "hypervisor/operations/jobs.h"
#include "hypervisor/operations/rename.h"
#include "hypervisor/storage/copying/rounds.h"
#include "hypervisor/storage/copying/snapshots_copy.h"
#include "hypervisor/storage/disk_writers.h"
#include "hypervisor/storage/moving/relocation.h"
#include "hypervisor/storage/moving/unused_disks.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_id.h"
#include "hypervisor/vm/catalog/vm_transfer.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/disk_exports.h"
#include "hypervisor/vm/files/vm_generation.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/record/earlier_layout.h"
#include "hypervisor/vm/upgrade_gate.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_labels.h"

struct moving {
    struct vm *vm;
    const struct relocate_wish *wish;
    struct relocate_result *result;
    struct text *why;
    bool is_running;
    struct vm_transfer transfer;
    struct vm_disks disks;
    struct copier copier;
    struct directory_copy files;
};

static bool find_volume(const char *path, char volume[PATH_MAX], struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    const char *holder = paths_find_holder(&volumes, path);
    if (holder == NULL)
        text_fail(why, CODE_NO_VOLUME, "%s is not on a lunfs volume", path);
    else
        text_copy(volume, PATH_MAX, holder);
    return holder != NULL;
}

bool relocate_place_on(const struct vm *vm, const char *mount, bool creates, char target[PATH_MAX],
                       struct text *why)
{
    char own[PATH_MAX], below[PATH_MAX];
    struct text text;
    if (!find_volume(vm->directory, own, why))
        return false;
    text_copy(below, sizeof(below), vm->directory + strlen(own) + 1);
    text_init(&text, target, PATH_MAX);
    text_add(&text, "%s/%s", mount, below);
    CLEANUP_CLOSE int folder = creates && strchr(below, '/') != NULL
                                   ? path_named_open_folder(mount, dirname(below), true)
                                   : -1;
    errno = text.truncated ? ENAMETOOLONG : errno;
    return (!text.truncated &&
            (folder >= 0 || !creates || strchr(target + strlen(mount) + 1, '/') == NULL)) ||
           failure_of_errno(why, target);
}

// --- what moves ----------------------------------------------------------------------------------

static bool is_parent_inside(void *vm, const struct vm_use *use)
{
    return use->kind != VM_USE_PARENT || vm_holds(vm, use->file);
}

// Its writes would go to a file that is about to be removed.
static bool check_no_writer(const struct moving *moving, const struct vm_disk *disk)
{
    if (disk->index < 0 && !unused_disk_free(moving->vm, disk->path, moving->why))
        return false;
    return (disk->index >= 0 && moving->is_running) ||
           disk_check_unwritten(disk->path, moving->why);
}

// Root is about to copy it into the VM's directory.
static bool may_use_pending(void *context, const struct vm_use *use)
{
    const struct moving *moving = context;
    return !use->is_pending ||
           vm_access_check(moving->vm, use->file, moving->why) != VM_ACCESS_DENIED;
}

static bool check_own(const struct moving *moving)
{
    const struct vm *vm = moving->vm;
    const struct vm_disks *disks = &moving->disks;
    if (!vm_uses_check_unshared(vm, moving->why) || !vm_access_check_all(vm, moving->why) ||
        !vm_uses_list(vm, may_use_pending, (void *)moving) ||
        !rename_check_reachable(vm, moving->why))
        return false;
    for (size_t i = 0; i < disks->count; i++) {
        const struct vm_uses_query query = {.path = disks->each[i].path, .except = vm};
        if (disks->each[i].place == VM_DISK_OUTSIDE && !vm_uses_check_none(&query, moving->why))
            return false;
        if (disks->each[i].place != VM_DISK_FOREIGN && !check_no_writer(moving, &disks->each[i]))
            return false;
    }
    if (disks->lent.count > 0)
        text_fail(moving->why, CODE_FILE_IN_USE,
                  "%s/%s was a disk of another VM; delete it, or attach it", vm->directory,
                  disks->lent.each[0]);
    else if (!vm_uses_list(vm, is_parent_inside, (void *)vm))
        text_fail(moving->why, CODE_DISK_OUTSIDE,
                  "%s: a disk has its parent in another directory; `lunvm disk move --format` "
                  "gives it a disk without one",
                  vm->name);
    else if (vm_is_saved(vm))
        text_fail(moving->why, CODE_VM_SAVED,
                  "%s: cannot move a saved VM; run `lunvm restore` first", vm->name);
    else
        return true;
    return false;
}

static bool is_taken(const struct moving *moving, const char *name)
{
    json_object_object_foreach(moving->files.added, path, added)
    {
        (void)path;
        if (strcmp(json_object_get_string(added), name) == 0)
            return true;
    }
    CLEANUP_CLOSE int file = vm_open(moving->vm, name, O_PATH, 0);
    return file != -ENOENT;
}

// A CD image or boot file that it shares with other VMs stays, and the VM gets a copy. A CD must be
// on the VM's volume.
static bool add_shared(void *context, const struct vm_use *use)
{
    const struct moving *moving = context;
    char volume[PATH_MAX], own[PATH_MAX];
    TEXT(ignored, 1); // a file on no volume stays where it is
    if ((use->kind != VM_USE_CD && use->kind != VM_USE_BOOT_FILE) ||
        vm_inside(moving->vm, use->file) != NULL || access(use->file, F_OK) != 0 ||
        !find_volume(use->file, volume, &ignored) ||
        !find_volume(moving->vm->directory, own, &ignored) || strcmp(volume, own) != 0 ||
        strcmp(volume, moving->transfer.volume) == 0 ||
        json_string(moving->files.added, use->file) != NULL)
        return true;
    for (unsigned number = 0;; number++) {
        TEXT(name, NAME_MAX + 1);
        if (number > 0)
            text_add(&name, "%u-", number);
        text_add(&name, "%.240s", strrchr(use->file, '/') + 1);
        if (*name.bytes == '.' || is_taken(moving, name.bytes))
            continue;
        json_add_text(moving->files.added, use->file, name.bytes);
        json_add_text(moving->transfer.names, use->file, name.bytes);
        return true;
    }
}

static void empty(struct json_object **object)
{
    json_object_put(*object);
    *object = json_object_new_object();
}

// The description may have changed since the last look, and so may the directory's owner.
static bool survey(struct moving *moving)
{
    struct vm *vm = moving->vm;
    if (!vm_reload(vm, moving->why) || !vm_disks_read(vm, &moving->disks, moving->why) ||
        !check_own(moving))
        return false;
    empty(&moving->files.added);
    empty(&moving->transfer.names);
    empty(&moving->transfer.removed);
    for (size_t i = 0; i < moving->disks.count; i++) {
        const struct vm_disk *disk = &moving->disks.each[i];
        struct persistent_id id;
        char name[PATH_MAX];
        if (disk->place == VM_DISK_FOREIGN)
            continue;
        vm_disks_name_inside(vm, disk, name);
        json_add_text(moving->transfer.names, disk->path, name);
        if (disk->place == VM_DISK_INSIDE)
            continue;
        if (path_named_resolve(disk->path, R_OK | W_OK, name) != 0 ||
            (errno = -persistent_id_read_path(name, &id)) != 0)
            return failure_of_errno(moving->why, disk->path);
        json_add_text(moving->files.added, disk->path, disk->member);
        json_add_text(moving->transfer.removed, name, id.text);
    }
    return vm_uses_list(vm, add_shared, moving);
}

// --- the copy ------------------------------------------------------------------------------------

static bool open_stage(struct moving *moving)
{
    const char *stage = moving->transfer.stage;
    struct persistent_id id;
    struct stat status;
    if (!vm_id_read(moving->vm, &id, moving->why) ||
        !vm_transfer_save(&moving->transfer, moving->why))
        return false;
    bool is_new = path_named_mkdir(stage, 0700) == 0;
    if (!is_new && errno != EEXIST)
        return failure_of_errno(moving->why, stage);
    int folder = moving->files.stage =
        path_named_open(stage, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, 0);
    if (folder < 0 || fstat(folder, &status) != 0)
        return failure_of_errno(moving->why, stage);
    struct persistent_id found = {.text = ""};
    persistent_id_read(folder, &found);
    // Otherwise a user has made it.
    errno = strcmp(found.text, id.text) == 0 ? 0
            : path_is_root_only(&status)     ? -persistent_id_give(folder, &id)
                                             : EEXIST;
    return errno == 0 || failure_of_errno(moving->why, stage);
}

static bool copy_round(struct moving *moving, bool is_at_rest)
{
    // The supervisor may have committed the stage for a command that was killed.
    if (access(moving->transfer.stage, F_OK) != 0)
        return failure_of_errno(moving->why, moving->transfer.stage);
    return snapshots_copy_run(&moving->files) && directory_copy_round(&moving->files, is_at_rest);
}

static bool catch_up(void *context, uint64_t *bytes)
{
    struct moving *moving = context;
    uint64_t before = moving->copier.copied_bytes;
    if (!copy_round(moving, false))
        return false;
    *bytes = moving->copier.copied_bytes - before;
    return true;
}

// A relocation converts no VM, so a site or a supervisor of release 0.4.0 can follow it.
static bool write_earlier_layout(struct moving *moving, const struct vm *staged)
{
    DISK_RECORDS(gathered);
    json_object_put(vm_disks_gather(moving->vm, &moving->disks, &gathered));
    for (size_t i = 0; i < gathered.count; i++)
        gathered.each[i].was_outside = false;
    CLEANUP_JSON struct json_object *serials = earlier_layout_encode_serials(&gathered);
    CLEANUP_JSON struct json_object *list = earlier_layout_encode_list(&gathered);
    return vm_write_record(staged, EARLIER_SERIALS, serials, moving->why) &&
           vm_write_record(staged, EARLIER_DISK_LIST, list, moving->why);
}

// All but vm.json, which the holder of the VM's lock writes. `snapshots` is their lock.
static bool write_records(struct moving *moving, int snapshots)
{
    CLEANUP_FREE struct vm *staged = memory_new(sizeof(*staged));
    CLEANUP_CLOSE int folder = vm_open(moving->vm, ".", O_RDONLY | O_DIRECTORY, 0);
    if (folder < 0 || (errno = -file_copy_attributes(folder, moving->files.stage)) != 0)
        return failure_of_errno(moving->why, moving->transfer.stage);
    if ((errno = -annex_remove_orphans(folder, snapshots, moving->files.stage)) != 0)
        return failure_of_errno(moving->why, moving->transfer.stage);
    if (!vm_find(staged, moving->transfer.stage, moving->why))
        return false;
    staged->origin = moving->vm->origin;
    bool is_done = (!moving->disks.records.is_earlier || write_earlier_layout(moving, staged)) &&
                   vm_transfer_save(&moving->transfer, moving->why);
    vm_generation_carry(moving->vm, staged);
    return is_done;
}

// --- the commit ----------------------------------------------------------------------------------

static bool is_unchanged(const struct moving *moving)
{
    CLEANUP_FREE struct vm *now = memory_new(sizeof(*now));
    if (!vm_load(now, moving->vm->directory, moving->why))
        return false;
    bool is_same = json_object_equal(now->json, moving->vm->json) != 0;
    vm_unload(now);
    if (!is_same)
        text_fail(moving->why, CODE_BUSY, "another command has changed %s meanwhile",
                  moving->vm->name);
    return is_same;
}

static bool commit_running(struct moving *moving, int snapshots)
{
    TEXT(ignored, 1); // `why` has the first failure
    uint64_t began_s = clock_now_s(CLOCK_MONOTONIC);
    if (!copy_round(moving, false) || !write_records(moving, snapshots))
        return false;
    struct hold hold = {.is_of_disks = true,
                        .more_s = 3 * (clock_now_s(CLOCK_MONOTONIC) - began_s)};
    uint64_t began_ms = clock_now_ms(CLOCK_MONOTONIC);
    if (!hold_begin(&hold, moving->vm, moving->why))
        return false;
    moving->copier.stop = NULL;
    moving->copier.make_room = NULL; // the guest would wait for that too
    bool is_ready = is_unchanged(moving) && directory_copy_round(&moving->files, true);
    bool is_done = hold_end(&hold, moving->vm, is_ready ? moving->transfer.volume : NULL,
                            is_ready ? moving->why : &ignored);
    moving->result->held_ms = clock_now_ms(CLOCK_MONOTONIC) - began_ms;
    return is_ready && is_done;
}

static bool commit_stopped(struct moving *moving, int snapshots)
{
    return disk_exports_prove_idle(moving->vm, moving->why) && copy_round(moving, true) &&
           write_records(moving, snapshots) &&
           relocation_commit(moving->vm, &moving->transfer, NULL, moving->why);
}

// A VM that is off stays off from here on. One that runs may have stopped or migrated meanwhile.
static bool take(struct moving *moving)
{
    struct vm_runner runner;
    if (moving->vm->lock >= 0)
        return true;
    vm_find_runner(moving->vm, &runner);
    moving->is_running = runner.is_running;
    return moving->is_running ? hold_check_supervisor(moving->vm, moving->why)
                              : vm_take_even_template(moving->vm, moving->why);
}

// No snapshot is taken or deleted, and no label changes, between the last look and the commit.
static bool commit(struct moving *moving)
{
    if (!take(moving))
        return false;
    CLEANUP_CLOSE int labels = vm_labels_lock(moving->vm, moving->why);
    CLEANUP_CLOSE int snapshots = labels >= 0 ? snapshot_lock(moving->vm, moving->why) : -1;
    return snapshots >= 0 && survey(moving) &&
           (moving->is_running ? commit_running : commit_stopped)(moving, snapshots);
}

// --- all steps -----------------------------------------------------------------------------------

static bool check_target(const struct moving *moving)
{
    const char *target = moving->wish->target;
    char parent[PATH_MAX];
    struct stat status;
    text_copy(parent, sizeof(parent), target);
    errno = EEXIST;
    if (strcmp(target, moving->vm->directory) != 0 && lstat(target, &status) == 0)
        return failure_of_errno(moving->why, target);
    if (vm_inside(moving->vm, target) == NULL && strstr(target, "/.") == NULL)
        return machine_directory_check_new(target, moving->why) &&
               disk_exports_can_serve(dirname(parent), moving->why);
    text_fail(moving->why, CODE_SETTING, "%s is hidden, or inside the VM's own directory", target);
    return false;
}

// As after a command that was killed when it had committed.
static bool is_in_place(struct moving *moving)
{
    const struct vm *vm = moving->vm;
    TEXT(ignored, 1); // the move then reads the disks again, and says why
    if (strcmp(vm->directory, moving->wish->target) != 0 ||
        !vm_disks_read(vm, &moving->disks, &ignored))
        return false;
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    bool is_whole = !annex_is_needed(folder);
    for (size_t i = 0; i < moving->disks.count; i++)
        is_whole &= moving->disks.each[i].place != VM_DISK_OUTSIDE;
    return is_whole;
}

// What stays has its record, and a later command removes it.
static void tidy_in_place(const struct vm *vm)
{
    TEXT(ignored, 1); // without the lock the files stay
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    CLEANUP_CLOSE int lock = annex_is_used(folder) ? snapshot_lock(vm, &ignored) : -1;
    if (lock >= 0)
        annex_remove_orphans(folder, lock, -1);
}

static bool copy_and_commit(struct moving *moving)
{
    struct vm *vm = moving->vm;
    uint64_t bytes;
    if (is_in_place(moving)) {
        tidy_in_place(vm);
        return true;
    }
    if (!standby_check_none(vm, "move it", moving->why) || !take(moving) ||
        !jobs_check_folders(vm, moving->wish->target, moving->why) ||
        !vm_uses_check_unshared(vm, moving->why) || !vm_disks_return_all(vm, moving->why) ||
        !survey(moving) || !jobs_prepare(vm, moving->why) ||
        (!moving->disks.records.is_earlier &&
         !upgrade_gate_check(moving->transfer.volume, moving->why)) ||
        !open_stage(moving))
        return false;
    return (moving->is_running
                ? rounds_converge(catch_up, moving, moving->wish->is_forced, &bytes, moving->why)
                : snapshots_copy_run(&moving->files)) &&
           commit(moving);
}

// The stage of an earlier command is of use only in the same folder.
static bool drop_other_stage(const struct moving *moving)
{
    static struct vm_transfer earlier;
    const struct vm_transfer *transfer = &moving->transfer;
    TEXT(ignored, 1); // taking the lock has refused a record that cannot be read
    earlier = (struct vm_transfer){.has_arrived = false};
    bool is_other = vm_transfer_load(&earlier, transfer->volume, transfer->id, &ignored) &&
                    strcmp(earlier.stage, transfer->stage) != 0;
    vm_transfer_deinit(&earlier);
    return !is_other || vm_transfer_settle(transfer->volume, transfer->id, true, moving->why);
}

bool relocate_run(struct vm *vm, const struct relocate_wish *wish, struct relocate_result *result,
                  struct text *why)
{
    static const char *const skipped[] = {
        VM_LOCK, VM_DESCRIPTION, EARLIER_SERIALS, EARLIER_DISK_LIST, VM_GENERATION, VM_SPOOL, NULL};
    CLEANUP_FREE struct moving *moving = memory_new(sizeof(*moving));
    char volume[PATH_MAX];
    struct persistent_id id;
    *moving = (struct moving){.vm = vm, .wish = wish, .result = result, .why = why};
    moving->files = (struct directory_copy){
        .vm = vm, .stage = -1, .copier = &moving->copier, .why = why, .skipped = skipped};
    rounds_init_copier(&moving->copier, moving->transfer.volume, wish->stop);
    descriptors_reserve(1); // raises the limit: each file has a clone
    if (!find_volume(vm->directory, volume, why) || !find_volume(wish->target, volume, why) ||
        !check_target(moving) || !vm_id_read(vm, &id, why))
        return false;
    text_copy(vm->id, sizeof(vm->id), id.text);
    CLEANUP_CLOSE int lock = vm_transfer_lock(volume, id.text, why);
    bool is_done =
        lock >= 0 &&
        vm_transfer_init(&moving->transfer, volume, id.text, vm->directory, wish->target, why) &&
        drop_other_stage(moving) && copy_and_commit(moving);
    result->copied_bytes = moving->copier.copied_bytes;
    result->has_stage = moving->files.stage >= 0;
    directory_copy_deinit(&moving->files);
    vm_disks_deinit(&moving->disks);
    vm_transfer_deinit(&moving->transfer);
    if (is_done)
        vm_transfer_settle(volume, id.text, false, why);
    return is_done;
}

bool relocate_abandon(const struct vm *vm, const char *target, struct text *why)
{
    char volume[PATH_MAX];
    struct persistent_id id;
    if (!find_volume(target, volume, why) || !vm_id_read(vm, &id, why))
        return false;
    CLEANUP_CLOSE int lock = vm_transfer_lock(volume, id.text, why);
    return lock >= 0 && vm_transfer_settle(volume, id.text, true, why);
}

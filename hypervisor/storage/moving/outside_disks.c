// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/moving/outside_disks.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/protocol/annex/annex.h"
#include "fs/protocol/copying/file_copy.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/moving/reverted_records.h"
#include "hypervisor/storage/moving/unused_disks.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "hypervisor/vm/catalog/vm_uses.h"
#include "hypervisor/vm/record/disk_owner.h"
#include "hypervisor/vm/upgrade_gate.h"
#include "hypervisor/vm/vm_access.h"
#include "vhd/host/name.h"

// A file of the snapshot, copied and waiting for its name.
struct staged {
    const char *member, *id;
    const struct vm_disk *disk; // that it replaces; NULL: it replaces a link in the directory
    char name[NAME_MAX + 1];
    int folder, file;
    struct draft draft;
};

static bool fail(const char *path, int result, struct text *why)
{
    text_fail(why, code_of_errno(result), "%s: %s", path, path_beneath_error_text(result));
    return false;
}

static bool is_annexed(const struct vm *vm, const char *snapshot, const char *member)
{
    CLEANUP_CLOSE int folder = snapshot_open(vm, snapshot, "", O_PATH | O_DIRECTORY);
    return strchr(member, '/') == NULL && annex_is_link(folder, member);
}

// It gets the owner and permissions of `model`.
static bool fill(struct staged *staged, int from, int model, struct text *why)
{
    struct copier copier = {.stop = NULL};
    struct stat status;
    progress_init(&copier.progress);
    progress_begin(&copier.progress, staged->member, "B");
    staged->draft = (struct draft){.folder = staged->folder};
    (void)snprintf(staged->draft.name, sizeof(staged->draft.name), ".%s.partial", staged->id);
    unlinkat(staged->folder, staged->draft.name, 0); // of a revert that was killed
    staged->file = staged->folder >= 0 ? draft_open(&staged->draft) : staged->folder;
    int result = staged->file >= 0 ? file_copy(&copier, -1, from, staged->file) : staged->file;
    if (result == 0)
        result = file_copy_attributes(model, staged->file);
    if (result == 0 && fstat(from, &status) == 0) // a differencing image knows its parent by this
        futimens(staged->file, (const struct timespec[]){status.st_atim, status.st_mtim});
    return result == 0 ||
           fail(staged->disk != NULL ? staged->disk->path : staged->member, result, why);
}

static bool fill_inside(struct staged *staged, const struct vm *vm, int from, struct text *why)
{
    staged->folder = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    text_copy(staged->name, sizeof(staged->name), staged->member);
    return fill(staged, from, from, why);
}

static bool publish(struct staged *staged, struct text *why)
{
    int result = draft_publish(&staged->draft, staged->file, staged->name, true);
    return result == 0 || fail(staged->name, result, why);
}

static void discard(struct staged *staged)
{
    draft_discard(&staged->draft);
    cleanup_close_descriptor(&staged->file);
    cleanup_close_descriptor(&staged->folder);
}

// A revert that was killed has left such links, and vm.json may name them.
static bool is_left_link(const struct vm *vm, const char *path)
{
    const char *name = vm_inside(vm, path);
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    return name != NULL && strchr(name, '/') == NULL && annex_is_link(folder, name);
}

// Each link of this revert has been replaced by now.
static void remove_left_links(const struct vm *vm)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_PATH | O_DIRECTORY, 0);
    (void)paths_add_entries(&names, folder, "."); // no VM starts on a link that stays
    for (size_t i = 0; i < names.count; i++) {
        if (annex_is_link(folder, names.each[i]))
            vm_remove_file(vm, names.each[i]);
    }
}

// NULL if the member cannot take the place of its disk.
static const struct vm_disk *find_replaced(const struct vm *vm, const struct vm_disks *disks,
                                           const char *id, const char *name, int member)
{
    struct stat now, then;
    TEXT(ignored, 1); // in doubt the disk outside is left as it is
    const struct vm_disk *disk = vm_disks_select(disks, id, &ignored);
    bool fits =
        disk != NULL && disk->place == VM_DISK_OUTSIDE && !is_left_link(vm, disk->path) &&
        stat(disk->path, &now) == 0 && fstat(member, &then) == 0 && now.st_dev == then.st_dev &&
        vhd_format_of_name(disk->path) == vhd_format_of_name(name) &&
        (disk->index >= 0 ? vm_access_check(vm, disk->path, &ignored) != VM_ACCESS_DENIED
                          : unused_disk_free(vm, disk->path, &ignored)) &&
        vm_uses_check_none(&(struct vm_uses_query){.path = disk->path, .except = vm}, &ignored);
    return fits ? disk : NULL;
}

// `staged->file` stays -1 if the revert of the directory is enough for this member.
static bool stage(struct staged *staged, const struct vm *vm, const char *snapshot,
                  const struct vm_disks *disks, const struct disk_record *record, struct text *why)
{
    char real[PATH_MAX];
    *staged = (struct staged){.member = record->file, .id = record->id, .folder = -1, .file = -1};
    if (!record->was_outside)
        return true;
    CLEANUP_CLOSE int from = snapshot_open(vm, snapshot, staged->member, O_RDONLY);
    if (from < 0)
        return fail(staged->member, from, why);
    staged->disk = find_replaced(vm, disks, record->id, staged->member, from);
    if (staged->disk == NULL)
        return !is_annexed(vm, snapshot, staged->member) || fill_inside(staged, vm, from, why);
    CLEANUP_CLOSE int present = path_named_open(staged->disk->path, O_RDONLY, 0);
    int result = present >= 0 ? path_of_found(present, real) : present;
    staged->folder = result == 0 ? path_named_parent(real, staged->name) : result;
    return fill(staged, from, present, why);
}

// Until vm.json is saved, it names the member, which the revert has put into the directory.
static bool put_back(struct vm *vm, const struct vm_disks *disks, struct staged *staged,
                     struct text *why)
{
    char member[VM_PATH_BYTES];
    if (staged->disk != NULL) // first, or a kill would leave a file that is nobody's
        disk_owner_write_open(staged->file, disks->records.vm_id, staged->disk->id);
    if (!publish(staged, why))
        return false;
    if (staged->disk == NULL)
        return true;
    const char *path = staged->disk->path;
    vm_path(vm, staged->member, member);
    for (unsigned i = 0; i < vm->disk_count; i++) {
        if (strcmp(vm->disks[i], member) != 0)
            continue;
        if (!vm_access_grant(vm, path, why))
            return false;
        vm_forget(vm, vm->disks[i]);
        vm->disks[i] = vm_keep(vm, path);
        if (!vm_save(vm, vm->directory, why))
            return false;
    }
    return vm_remove_file(vm, staged->member) || fail(member, -errno, why);
}

// The caller has checked that no other VM has them attached.
static bool return_replaced(const struct vm *vm, const char *snapshot, const struct vm_disks *disks,
                            struct text *why)
{
    for (size_t i = 0; i < disks->lent.count; i++) {
        if (snapshot_has(vm, snapshot, disks->lent.each[i]) &&
            !vm_disks_return(vm, disks->lent.each[i], why))
            return false;
    }
    return true;
}

// The unused disks in the directory that the revert replaces.
static bool free_replaced(const struct vm *vm, const char *snapshot, const struct vm_disks *disks,
                          bool (*free_one)(const struct vm *, const char *, struct text *),
                          struct text *why)
{
    for (size_t i = 0; i < disks->count; i++) {
        const struct vm_disk *disk = &disks->each[i];
        const char *name = disk->index < 0 ? vm_inside(vm, disk->path) : NULL;
        if (name != NULL && snapshot_has(vm, snapshot, name) && !free_one(vm, disk->path, why))
            return false;
    }
    return true;
}

// A revert converts a VM of an earlier release.
static bool read_both(const struct vm *vm, const char *snapshot, struct vm_disks *disks,
                      struct disk_records *then, struct text *why)
{
    return vm_record_read(vm, snapshot, then, why) && vm_disks_read(vm, disks, why) &&
           (!disks->records.is_earlier || upgrade_gate_check(vm->directory, why));
}

bool outside_disks_check_revert(const struct vm *vm, const char *snapshot, struct vm *then,
                                struct text *why)
{
    VM_DISKS(disks);
    DISK_RECORDS(records);
    return snapshot_check_revert(vm, snapshot, why) &&
           read_both(vm, snapshot, &disks, &records, why) &&
           free_replaced(vm, snapshot, &disks, unused_disk_free_unless_saved, why) &&
           snapshot_load(then, vm, snapshot, why);
}

bool outside_disks_revert(struct vm *vm, const char *snapshot, struct text *why)
{
    VM_DISKS(disks);
    DISK_RECORDS(then);
    TEXT(ignored, 1); // lunfs refuses an owned disk, and the next change updates the records
    CLEANUP_PATHS struct paths passing = {.count = 0};
    if (!read_both(vm, snapshot, &disks, &then, why) || !return_replaced(vm, snapshot, &disks, why))
        return false;
    free_replaced(vm, snapshot, &disks, unused_disk_free, &ignored);
    size_t count = 0;
    CLEANUP_FREE struct staged *all = memory_new((then.count + 1) * sizeof(*all));
    bool is_done = true;
    for (; is_done && count < then.count; count++) {
        is_done = stage(&all[count], vm, snapshot, &disks, &then.each[count], why);
        if (all[count].disk != NULL)
            paths_add(&passing, all[count].member);
    }
    is_done = is_done && reverted_records_revert(vm, snapshot, &disks, &then, &passing, why);
    for (size_t i = 0; i < count; i++) {
        is_done = is_done && (all[i].file < 0 || put_back(vm, &disks, &all[i], why));
        discard(&all[i]);
    }
    if (is_done) {
        remove_left_links(vm);
        vm_record_update(vm, &ignored);
    }
    return is_done;
}

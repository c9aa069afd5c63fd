// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/backup_contents.h"

#include <fcntl.h>
#include <sys/mman.h>

#include "base/cleanup.h"
#include "base/host/descriptors.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/protocol/changes.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/storage/backup_check.h"
#include "hypervisor/store/json_folder.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/record/earlier_layout.h"
#include "hypervisor/vm/vm_parts.h"
#include "hypervisor/vm/vm_record.h"

static bool fail(const struct backup_contents *contents, const char *name, struct text *why)
{
    char path[VM_PATH_BYTES];
    int error = errno;
    snapshot_path(contents->vm, contents->snapshot, name, path);
    text_fail(why, code_of_errno(error), "%s: %s", path, path_beneath_error_text(-error));
    return false;
}

// --- excluded disks ------------------------------------------------------------------------------

// Each snapshot has its own list, because a name can have passed to another disk.
static bool find_excluded(const struct backup_contents *contents, const char *snapshot,
                          const struct paths *names, struct paths *found, struct text *why)
{
    DISK_RECORDS(records);
    if (snapshot == NULL || contents->excluded->count == 0)
        return true;
    if (!vm_record_read(contents->vm, snapshot, &records, why))
        return false;
    for (size_t i = 0; i < names->count; i++) {
        if (paths_have(contents->excluded, disk_records_get(&records, names->each[i])->id))
            paths_add(found, names->each[i]);
    }
    return true;
}

// `*description` stays NULL unless a disk is taken out.
static bool describe(const struct backup_contents *contents, const struct paths *excluded,
                     struct json_object **description, struct text *why)
{
    CLEANUP_FREE struct vm *vm = memory_new(sizeof(*vm));
    if (!snapshot_load(vm, contents->vm, contents->snapshot, why))
        return false;
    unsigned count = vm->disk_count;
    for (unsigned i = count; i-- > 0;) {
        if (paths_have(excluded, backup_name_inside(vm, vm->disks[i])))
            vm_remove_disk(vm, i);
    }
    bool is_complete = backup_check_snapshot(vm, contents->snapshot, excluded, why);
    if (vm->disk_count < count)
        *description = vm_record_encode(vm, NULL);
    vm_unload(vm);
    return is_complete;
}

// --- members -------------------------------------------------------------------------------------

static struct backup_member *add(struct backup_contents *contents, const char *name, int file)
{
    contents->members =
        memory_resize(contents->members, contents->count + 1, sizeof(*contents->members));
    struct backup_member *member = &contents->members[contents->count++];
    *member = (struct backup_member){.file = file};
    text_copy(member->name, sizeof(member->name), name);
    return member;
}

static bool add_generated(struct backup_contents *contents, const char *name,
                          struct json_object *value, struct text *why)
{
    const char *text = json_record_encode(value, BACKUP_JSON_STYLE, NULL);
    if (text == NULL)
        return fail(contents, name, why);
    struct backup_member *member = add(contents, name, memfd_create(name, MFD_CLOEXEC));
    member->is_generated = true;
    member->size = strlen(text);
    return (member->file >= 0 && draft_write(member->file, text, member->size) == 0) ||
           fail(contents, name, why);
}

// Files on two volumes cannot be compared. The description always comes whole.
static bool has_base(const struct backup_contents *contents, const char *name, dev_t volume)
{
    struct stat before;
    if (contents->since == NULL || strcmp(name, VM_DESCRIPTION) == 0)
        return false;
    CLEANUP_CLOSE int file = snapshot_open(contents->vm, contents->since, name, O_PATH);
    return file >= 0 && fstat(file, &before) == 0 && S_ISREG(before.st_mode) &&
           before.st_dev == volume;
}

static bool add_file(struct backup_contents *contents, const char *name, bool was_excluded,
                     struct text *why)
{
    struct stat found;
    int file = snapshot_open(contents->vm, contents->snapshot, name, O_RDONLY);
    if (file == -ENXIO || file == -ELOOP) {
        paths_add(&contents->skipped, name);
        return true;
    }
    struct backup_member *member = add(contents, name, file);
    if (file < 0 || fstat(file, &found) != 0)
        return fail(contents, name, why);
    member->size = (uint64_t)found.st_size;
    member->has_base = !was_excluded && has_base(contents, name, found.st_dev);
    return true;
}

static int by_size(const void *one, const void *other)
{
    const struct backup_member *a = one, *b = other;
    return a->size == b->size ? strcmp(a->name, b->name) : a->size < b->size ? -1 : 1;
}

// A snapshot of an earlier release can be older than the VM's record of serial numbers.
static bool add_present_serials(struct backup_contents *contents, struct text *why)
{
    DISK_RECORDS(records);
    if (!vm_record_read(contents->vm, contents->snapshot, &records, why))
        return false;
    if (!records.is_earlier)
        return true;
    if (!vm_record_read(contents->vm, NULL, &records, why))
        return false;
    vm_record_complete(contents->vm, &records);
    CLEANUP_JSON struct json_object *serials = earlier_layout_encode_serials(&records);
    return add_generated(contents, EARLIER_SERIALS, serials, why);
}

bool backup_contents_open(struct backup_contents *contents, struct text *why)
{
    const struct vm *vm = contents->vm;
    CLEANUP_PATHS struct paths names = {.count = 0};
    CLEANUP_PATHS struct paths excluded = {.count = 0};
    CLEANUP_PATHS struct paths excluded_before = {.count = 0};
    CLEANUP_JSON struct json_object *description = NULL;
    JSON_FOLDER(folder);
    if (!snapshot_find(vm, contents->snapshot, why) ||
        (contents->since != NULL && !snapshot_find(vm, contents->since, why)))
        return false;
    text_copy(folder.path, sizeof(folder.path), contents->snapshot);
    folder.descriptor = snapshot_open(vm, contents->snapshot, "", O_PATH | O_DIRECTORY);
    bool is_open = (folder.descriptor >= 0 || fail(contents, "", why)) &&
                   json_folder_list(&folder, &names, why) &&
                   find_excluded(contents, contents->snapshot, &names, &excluded, why) &&
                   find_excluded(contents, contents->since, &names, &excluded_before, why) &&
                   describe(contents, &excluded, &description, why) &&
                   (paths_have(&names, EARLIER_SERIALS) || add_present_serials(contents, why));
    descriptors_reserve((int)names.count);
    for (size_t i = 0; is_open && i < names.count; i++) {
        const char *name = names.each[i];
        if (description != NULL && strcmp(name, VM_DESCRIPTION) == 0)
            is_open = add_generated(contents, name, description, why);
        else if (backup_includes(name) && !paths_have(&excluded, name))
            is_open = add_file(contents, name, paths_have(&excluded_before, name), why);
    }
    if (contents->count > 0)
        qsort(contents->members, contents->count, sizeof(*contents->members), by_size);
    return is_open;
}

void backup_contents_close(struct backup_contents *contents)
{
    for (size_t i = 0; i < contents->count; i++)
        cleanup_close_descriptor(&contents->members[i].file);
    free(contents->members);
    paths_deinit(&contents->skipped);
}

bool backup_contents_compare(const struct backup_contents *contents,
                             const struct backup_member *member, struct changes *changes,
                             struct text *why)
{
    char before[VM_PATH_BYTES], after[VM_PATH_BYTES];
    if (member->is_generated) {
        changes_init_foreign(changes, member->file);
        return true;
    }
    if (member->has_base)
        snapshot_path(contents->vm, contents->since, member->name, before);
    snapshot_path(contents->vm, contents->snapshot, member->name, after);
    return changes_init(changes, member->has_base ? before : NULL, after, why);
}

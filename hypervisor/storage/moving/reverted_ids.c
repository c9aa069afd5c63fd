// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/moving/reverted_ids.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/catalog/vm_disks.h"
#include "vhd/host/name.h"

enum { KEPT_NAME_BYTES = 200 }; // of the end, which has the format

void reverted_ids_deinit(struct reverted_ids *ids)
{
    json_object_put(ids->by_path);
    paths_deinit(&ids->passing);
    paths_deinit(&ids->second_names);
}

static bool fail(const char *path, struct text *why)
{
    text_fail(why, code_of_errno(errno), "%s: %s", path, path_beneath_error_text(-errno));
    return false;
}

static void record(const struct vm *vm, struct json_object *by_path)
{
    TEXT(ignored, 1); // a revert works on a full volume too
    vm_disks_record(vm->directory, &(struct vm_disks_change){.ids = by_path}, &ignored);
}

static bool add_second_name(struct reverted_ids *ids, const struct vm_disk *disk,
                            struct json_object *by_path, struct text *why)
{
    char path[VM_PATH_BYTES];
    const char *name = vm_inside(ids->vm, disk->path);
    size_t length = strlen(name);
    TEXT(second, NAME_MAX + 1);
    text_add(&second, "%.8s-%s", disk->id,
             name + (length > KEPT_NAME_BYTES ? length - KEPT_NAME_BYTES : 0));
    vm_path(ids->vm, second.bytes, path);
    CLEANUP_CLOSE int folder = vm_open(ids->vm, ".", O_PATH | O_DIRECTORY, 0);
    if (linkat(folder, name, folder, second.bytes, 0) != 0 && errno != EEXIST)
        return fail(path, why);
    paths_add(&ids->second_names, path);
    json_add_text(by_path, path, disk->id);
    return true;
}

static bool plan_file(struct reverted_ids *ids, const char *name, struct json_object *by_path,
                      struct text *why)
{
    char id[PERSISTENT_ID_BYTES], own[PERSISTENT_ID_BYTES], path[VM_PATH_BYTES];
    TEXT(ignored, 1); // only a search in the list
    vm_path(ids->vm, name, path);
    const struct vm_disk *present = vm_disks_select(ids->disks, path, &ignored);
    if (!vm_disks_id_in(ids->disks, ids->list, name, id) && present == NULL &&
        vhd_format_of_name(name) == VHD_FORMAT_AUTO)
        return true;
    if (paths_have(&ids->passing, name)) { // the disk outside keeps the ID
        text_copy(own, sizeof(own), id);
        persistent_id_derive(own, name, id);
    }
    json_add_text(by_path, path, id);
    if (present != NULL && strcmp(present->id, id) == 0)
        return true;
    ids->is_changing = true;
    return present == NULL || add_second_name(ids, present, by_path, why);
}

// A file with a second name may also be one to which a disk of the snapshot was moved.
static void renew_taken(const struct reverted_ids *ids, struct json_object *by_path)
{
    for (size_t i = 0; i < ids->second_names.count; i++) {
        const char *second = ids->second_names.each[i];
        char id[PERSISTENT_ID_BYTES];
        bool is_taken = false;
        json_object_object_foreach(by_path, path, given)
        {
            is_taken |= strcmp(path, second) != 0 &&
                        strcmp(json_object_get_string(given), json_text(by_path, second)) == 0;
        }
        persistent_id_make(id);
        if (is_taken)
            json_add_text(by_path, second, id);
    }
}

bool reverted_ids_store(struct reverted_ids *ids, struct text *why)
{
    struct dirent **entries = NULL;
    struct json_object *by_path = ids->by_path = json_object_new_object();
    CLEANUP_CLOSE int folder = snapshot_open(ids->vm, ids->snapshot, "", O_PATH | O_DIRECTORY);
    int count = folder >= 0 ? scandirat(folder, ".", &entries, NULL, alphasort) : -1;
    bool is_done = count >= 0 || fail(ids->snapshot, why);
    for (int i = 0; i < count; i++) {
        if (is_done && *entries[i]->d_name != '.')
            is_done = plan_file(ids, entries[i]->d_name, by_path, why);
        free(entries[i]);
    }
    free((void *)entries);
    renew_taken(ids, by_path);
    if (is_done && ids->is_changing)
        record(ids->vm, by_path);
    return is_done;
}

void reverted_ids_confirm(const struct reverted_ids *ids)
{
    VM_DISKS(disks);
    TEXT(ignored, 1); // the IDs were recorded before the revert too
    bool differs = false;
    vm_disks_read(ids->vm, &disks, &ignored);
    for (const struct vm_disk *disk = disks.each; disk < disks.each + disks.count; disk++)
        differs |= strcmp(json_text_or(ids->by_path, disk->path, disk->id), disk->id) != 0;
    if (differs)
        record(ids->vm, ids->by_path);
}

void reverted_ids_undo(const struct reverted_ids *ids)
{
    CLEANUP_JSON struct json_object *by_path = json_object_new_object();
    for (size_t i = 0; i < ids->second_names.count; i++) {
        struct stat status;
        if (lstat(ids->second_names.each[i], &status) != 0 || status.st_nlink < 2)
            return; // the first name was replaced after all
        vm_remove_file(ids->vm, vm_inside(ids->vm, ids->second_names.each[i]));
    }
    for (size_t i = 0; i < ids->disks->count; i++)
        json_add_text(by_path, ids->disks->each[i].path, ids->disks->each[i].id);
    if (ids->is_changing)
        record(ids->vm, by_path);
}

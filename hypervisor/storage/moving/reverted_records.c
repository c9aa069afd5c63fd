// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/storage/moving/reverted_records.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/vm/catalog/snapshot.h"
#include "hypervisor/vm/record/disk_owner.h"
#include "hypervisor/vm/record/earlier_layout.h"
#include "hypervisor/vm/vm_access.h"

enum { KEPT_NAME_BYTES = 200 }; // of the end, which has the format

struct plan {
    const struct vm *vm;
    const char *snapshot;
    const struct paths *passing;
    struct disk_records *now, *after; // the latter begins as the snapshot's
    struct paths second_names;
};

static bool has_file(const struct plan *plan, const char *name)
{
    CLEANUP_CLOSE int file =
        *name != '/' ? snapshot_open(plan->vm, plan->snapshot, name, O_PATH) : -ENOENT;
    return file != -ENOENT;
}

// The snapshot may be older than the record of a serial number.
static void take_from_snapshot(const struct plan *plan)
{
    struct disk_records *after = plan->after;
    for (size_t i = after->count; i-- > 0;) {
        struct disk_record *record = &after->each[i];
        struct disk_record *present = disk_records_find_id(plan->now, record->id);
        record->was_outside = false;
        if (!record->is_attached && !has_file(plan, record->file)) {
            disk_records_remove(after, record);
            continue;
        }
        if (present == NULL)
            continue;
        if (*record->serial == '\0')
            text_copy(record->serial, sizeof(record->serial), present->serial);
        if (paths_have(plan->passing, record->file)) { // the disk outside keeps the ID
            text_copy(present->serial, sizeof(present->serial), record->serial);
            persistent_id_derive(present->id, record->file, record->id);
        }
    }
}

static bool add_second_name(struct plan *plan, const struct disk_record *record,
                            struct text *second, struct text *why)
{
    const char *name = basename(record->file);
    size_t length = strlen(name);
    text_add(second, "%.8s-%s", record->id,
             name + (length > KEPT_NAME_BYTES ? length - KEPT_NAME_BYTES : 0));
    CLEANUP_CLOSE int folder = vm_open(plan->vm, ".", O_PATH | O_DIRECTORY, 0);
    if (linkat(folder, name, folder, second->bytes, 0) != 0 && errno != EEXIST)
        return failure_of_errno(why, plan->vm->directory);
    paths_add(&plan->second_names, second->bytes);
    return true;
}

static bool keep_present(struct plan *plan, const struct vm_disk *disk, struct text *why)
{
    struct disk_record kept = *disk_records_find(plan->now, disk->path);
    TEXT(second, NAME_MAX + 1);
    TEXT(ignored, 1); // a user's description may name a file that is not hers
    if (paths_have(&plan->second_names, kept.file)) // from a revert that was killed
        return true;
    if (has_file(plan, kept.file)) {
        if (strchr(kept.file, '/') != NULL || // lunvm makes no disk in a subdirectory
            strcmp(disk_records_get(plan->after, kept.file)->id, kept.id) == 0)
            return true;
        if (!add_second_name(plan, &kept, &second, why))
            return false;
    } else if (disk->place == VM_DISK_OUTSIDE && kept.is_attached &&
               vm_access_check(plan->vm, disk->path, &ignored) != VM_ACCESS_DENIED) {
        disk_owner_write(disk->path, plan->now->vm_id, kept.id); // it may become unused
    }
    const char *file = second.length > 0 ? second.bytes : kept.file;
    const struct disk_record *same = disk_records_find_id(plan->after, kept.id);
    if (same != NULL && strcmp(same->file, file) != 0) { // the snapshot has it from before a move
        persistent_id_make(kept.id);
        *kept.serial = '\0';
    }
    disk_records_put(plan->after, file, &kept);
    return true;
}

static void remove_second_names(const struct plan *plan)
{
    for (size_t i = 0; i < plan->second_names.count; i++) {
        struct stat status;
        CLEANUP_CLOSE int file = vm_open(plan->vm, plan->second_names.each[i], O_PATH, 0);
        if (fstat(file, &status) == 0 && status.st_nlink > 1) // else the first was replaced
            vm_remove_file(plan->vm, plan->second_names.each[i]);
    }
}

static bool list_images(const struct plan *plan, struct text *why)
{
    CLEANUP_CLOSE int folder = snapshot_open(plan->vm, plan->snapshot, "", O_PATH | O_DIRECTORY);
    errno = folder >= 0 ? -earlier_layout_list_images(folder, plan->after) : -folder;
    return errno == 0 || failure_of_errno(why, plan->snapshot);
}

bool reverted_records_revert(struct vm *vm, const char *snapshot, struct vm_disks *disks,
                             struct disk_records *then, const struct paths *passing,
                             struct text *why)
{
    struct plan plan = {vm, snapshot, passing, &disks->records, then, {.count = 0}};
    CLEANUP_FREE struct vm *described = memory_new(sizeof(*described));
    if (!list_images(&plan, why) || !snapshot_load(described, vm, snapshot, why))
        return false;
    vm_record_complete(vm, plan.now);
    take_from_snapshot(&plan);
    bool is_done = true;
    for (size_t i = 0; i < disks->count && is_done; i++)
        is_done = keep_present(&plan, &disks->each[i], why);
    CLEANUP_JSON struct json_object *record = vm_record_encode(described, then);
    vm_unload(described);
    is_done = is_done && snapshot_revert(vm, snapshot, record, why);
    if (!is_done)
        remove_second_names(&plan);
    paths_deinit(&plan.second_names);
    return is_done;
}

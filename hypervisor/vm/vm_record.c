// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/vm_record.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/vm/foreign_disk.h"
#include "hypervisor/vm/machine_files.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/record/disk_owner.h"
#include "hypervisor/vm/record/earlier_layout.h"
#include "hypervisor/vm/upgrade_gate.h"
#include "hypervisor/vm/vm_access.h"
#include "hypervisor/vm/vm_labels.h"

// --- reading -------------------------------------------------------------------------------------

struct stored {
    const char *directory, *snapshot;
    int folder; // that has the file
    struct json_object *json;
};

static void stored_close(struct stored *stored)
{
    cleanup_close_descriptor(&stored->folder);
    json_object_put(stored->json);
}

#define STORED(name, path)                                                                         \
    __attribute__((cleanup(stored_close))) struct stored name = {.directory = (path), .folder = -1}

static bool fail(const struct stored *stored, const char *name, int error, struct text *why)
{
    if (error == -EBADMSG && stored->snapshot != NULL)
        text_fail(why, CODE_FILE,
                  "%s: the %s of its snapshot %s is damaged; use another snapshot, or copy the "
                  "disks out of this one",
                  stored->directory, name, stored->snapshot);
    else if (error == -EBADMSG)
        text_fail(why, CODE_FILE, "%s/%s is damaged; repair it%s", stored->directory, name,
                  strcmp(name, VM_DESCRIPTION) == 0 ? ""
                                                    : ", or remove it to give up what it held");
    else
        text_fail(why, code_of_errno(-error), "%s: cannot read %s: %s", stored->directory, name,
                  path_beneath_error_text(error));
    return false;
}

static struct json_object *list_of(struct json_object *json)
{
    return json_object_object_get(json, DISK_RECORDS_MEMBER);
}

// 0 or -errno.
static int load(struct stored *stored)
{
    json_object_put(stored->json);
    CLEANUP_CLOSE int file = path_beneath_open(stored->folder, VM_DESCRIPTION, O_RDONLY, 0);
    int result = json_record_read(file, VM_RECORD_BYTES_MAX, &stored->json);
    return list_of(stored->json) == NULL || disk_records_are_valid(list_of(stored->json))
               ? result
               : -EBADMSG;
}

static bool open_folder(struct stored *stored, struct text *why)
{
    TEXT(below, VM_PATH_BYTES);
    text_add(&below, "%s%s", stored->snapshot != NULL ? MACHINE_SNAPSHOTS "/" : ".",
             stored->snapshot ?: "");
    CLEANUP_CLOSE int found = path_named_find(stored->directory, R_OK | W_OK);
    stored->folder =
        found >= 0 ? path_beneath_open(found, below.bytes, O_PATH | O_DIRECTORY, 0) : found;
    return stored->folder >= 0 || fail(stored, VM_DESCRIPTION, stored->folder, why);
}

static bool open_stored(struct stored *stored, struct text *why)
{
    if (!open_folder(stored, why))
        return false;
    int result = load(stored);
    return result == 0 || fail(stored, VM_DESCRIPTION, result, why);
}

static bool parse(const struct stored *stored, bool needs_ids, struct disk_records *records,
                  struct text *why)
{
    struct persistent_id id = {.text = ""};
    const char *failed;
    CLEANUP_JSON struct json_object *list = json_object_get(list_of(stored->json));
    disk_records_deinit(records);
    text_copy(records->directory, sizeof(records->directory), stored->directory);
    records->is_of_snapshot = stored->snapshot != NULL;
    records->is_earlier = list == NULL;
    int result = needs_ids ? persistent_id_read_path(stored->directory, &id) : 0;
    if (result != 0 && result != -EOPNOTSUPP)
        return fail(stored, "its ID", result, why);
    text_copy(records->vm_id, sizeof(records->vm_id), id.text);
    if (list == NULL && (result = earlier_layout_read(stored->folder, needs_ids, &list, &failed)))
        return fail(stored, failed, result, why);
    disk_records_parse(records, list, json_object_object_get(stored->json, "disks"));
    return true;
}

// The reader holds no lock, so a conversion may remove the earlier files under it.
static bool read_unlocked(struct stored *stored, bool needs_ids, struct disk_records *records,
                          struct text *why)
{
    if (!open_stored(stored, why) || !parse(stored, needs_ids, records, why))
        return false;
    int result = records->is_earlier && stored->snapshot == NULL ? load(stored) : 0;
    if (result != 0)
        return fail(stored, VM_DESCRIPTION, result, why);
    return !records->is_earlier || list_of(stored->json) == NULL ||
           parse(stored, needs_ids, records, why);
}

bool vm_record_read(const struct vm *vm, const char *snapshot, struct disk_records *records,
                    struct text *why)
{
    STORED(stored, vm->directory);
    stored.snapshot = snapshot;
    return read_unlocked(&stored, true, records, why);
}

bool vm_record_find_serial(const struct vm *vm, const char *disk, char serial[DISK_SERIAL_BYTES],
                           struct text *why)
{
    STORED(stored, vm->directory);
    DISK_RECORDS(records);
    bool is_read = read_unlocked(&stored, false, &records, why);
    const struct disk_record *record = disk_records_find(&records, disk);
    text_copy(serial, DISK_SERIAL_BYTES, record != NULL ? record->serial : "");
    return is_read;
}

// --- serial numbers ------------------------------------------------------------------------------

static void add_random(struct text *serial)
{
    text_add(serial, "%08" PRIx32 "%08" PRIx32, arc4random(), arc4random());
}

// As export_open.c makes it. Nothing is added if the daemon does not answer.
static void add_default(const char *file, struct text *serial)
{
    CLEANUP_JSON struct json_object *answer =
        program_ask((const char *const[]){"lunfs", "stat", file, "--json", "--no-extents", NULL});
    if (answer != NULL)
        text_add(serial, "%llx.%llx", json_number(answer, "inode"),
                 json_number(answer, "generation") & 0xffffff);
}

// A foreign disk has the number of its stand-in, which exists only while the disk is served.
static void add_present(const struct vm *vm, const char *disk, struct text *serial)
{
    char real[PATH_MAX];
    struct foreign_disk foreign;
    foreign_disk_name(&foreign, vm, disk);
    if (path_named_resolve(disk, R_OK, real) != 0)
        return;
    if (!mount_type_is_foreign(real))
        add_default(real, serial);
    else if (access(foreign.stand_in, F_OK) == 0)
        add_default(foreign.stand_in, serial);
    else
        add_random(serial);
}

// A disk that was moved has taken its number along, and its old file may be attached again.
static bool is_taken(const struct vm *vm, const struct disk_records *records, unsigned index,
                     const struct disk_record *record)
{
    for (unsigned i = 0; i < index; i++) {
        const struct disk_record *other = disk_records_find(records, vm->disks[i]);
        if (other != record && strcmp(other->serial, record->serial) == 0)
            return true;
    }
    return false;
}

void vm_record_complete(const struct vm *vm, struct disk_records *records)
{
    for (unsigned i = 0; i < vm->disk_count; i++) {
        char path[PATH_MAX];
        struct text serial;
        struct disk_record *record = disk_records_admit(records, vm->disks[i]);
        if (*record->file == '/' && *record->member == '\0')
            disk_records_choose_member(records, record, i);
        if (*record->serial == '\0' && !mount_type_is_foreign(records->directory)) {
            disk_records_path(records, record->file, path);
            text_init(&serial, record->serial, sizeof(record->serial));
            add_present(vm, path, &serial);
        }
        if (*record->serial != '\0' && is_taken(vm, records, i, record)) {
            text_init(&serial, record->serial, sizeof(record->serial));
            add_random(&serial);
        }
    }
}

// --- writing -------------------------------------------------------------------------------------

// Takes `list`, which may be NULL.
static struct json_object *with_list(struct json_object *description, struct json_object *list)
{
    if (list != NULL) {
        json_add_number(description, "version", VM_VERSION);
        json_object_object_add(description, DISK_RECORDS_MEMBER, list);
    }
    return description;
}

struct json_object *vm_record_encode(const struct vm *vm, const struct disk_records *records)
{
    return with_list(vm_describe(vm), records != NULL ? disk_records_encode(records)
                                                      : json_object_get(list_of(vm->json)));
}

// A supervisor has loaded its VM long ago, and the files may have been given to a user since. What
// is read from them now gets only the trust that they have now. The result is the caller's to free,
// and owns nothing.
static struct vm *as_stored(const struct vm *vm, const struct stored *stored)
{
    struct vm *copy = memory_new(sizeof(*copy));
    struct stat folder, file;
    *copy = *vm;
    if (fstat(stored->folder, &folder) != 0 ||
        fstatat(stored->folder, VM_DESCRIPTION, &file, AT_SYMLINK_NOFOLLOW) != 0)
        copy->origin.is_user_writable |= errno != ENOENT;
    else if (S_ISREG(file.st_mode) && !(path_is_root_only(&folder) && path_is_root_only(&file)))
        copy->origin = (struct vm_origin){true, folder.st_uid, file.st_uid, file.st_gid,
                                          file.st_mode & DEFFILEMODE};
    return copy;
}

static bool store(const struct vm *vm, const struct stored *stored, struct json_object *json,
                  struct text *why)
{
    CLEANUP_CLOSE int folder = path_beneath_open(stored->folder, ".", O_RDONLY | O_DIRECTORY, 0);
    if (folder < 0)
        return failure_of_errno(why, stored->directory);
    if (!vm_store(vm, folder, stored->directory, json, why))
        return false;
    if (list_of(json) != NULL)
        earlier_layout_remove(folder);
    return true;
}

static bool store_described(const struct vm *vm, const struct stored *stored,
                            const struct disk_records *records, struct text *why)
{
    CLEANUP_JSON struct json_object *json =
        records != NULL ? vm_record_encode(vm, records) : vm_describe(vm);
    if (!store(vm, stored, json, why))
        return false;
    CLEANUP_CLOSE int folder = path_beneath_open(stored->folder, ".", O_RDONLY | O_DIRECTORY, 0);
    vm_access_update(vm, folder);
    return true;
}

static bool has_disk(const struct vm *vm, const struct disk_records *records,
                     const struct disk_record *record)
{
    bool has = false;
    for (unsigned i = 0; i < vm->disk_count; i++)
        has |= disk_records_find(records, vm->disks[i]) == record;
    return has;
}

// An unused disk stays the VM's only with its mark, so that comes before the description. A disk
// that comes is taken from its former owner after it, and a new one in the directory needs none.
static void mark(const struct vm *vm, const struct disk_records *records, bool those_that_come)
{
    for (size_t i = 0; i < records->count && *records->vm_id != '\0'; i++) {
        const struct disk_record *record = &records->each[i];
        char path[PATH_MAX];
        struct disk_owner former;
        TEXT(ignored, 1); // a user's description may name a file that is not hers
        if (record->is_attached == those_that_come ||
            has_disk(vm, records, record) != those_that_come)
            continue;
        disk_records_path(records, record->file, path);
        if (those_that_come && *record->file != '/' && !disk_owner_read(path, &former))
            continue;
        if (!mount_type_is_foreign(path) && vm_access_check(vm, path, &ignored) != VM_ACCESS_DENIED)
            disk_owner_write(path, records->vm_id, record->id);
    }
}

// 1, 0 while a host of 0.4.0 has the volume, or -1 with a sentence in `why`.
static int may_convert(const char *directory, struct text *why)
{
    TEXT(problem, 2 * PATH_MAX);
    if (upgrade_gate_check(directory, &problem))
        return 1;
    if (problem.code == CODE_UPGRADE_PENDING)
        return 0;
    text_fail(why, problem.code, "%s", problem.bytes);
    return -1;
}

// A new VM takes no disk from another, because its creation can still fail.
static bool store_changed(const struct vm *vm, const struct stored *stored,
                          struct disk_records *records, bool is_new, struct text *why)
{
    vm_record_complete(vm, records);
    CLEANUP_FREE struct vm *present = as_stored(vm, stored);
    mark(present, records, false);
    if (!store_described(vm, stored, records, why))
        return false;
    if (!is_new)
        mark(vm, records, true);
    return true;
}

bool vm_record_save(const struct vm *vm, struct disk_records *records, struct text *why)
{
    STORED(stored, vm->directory);
    int is_current = records == NULL       ? 0
                     : records->is_earlier ? may_convert(vm->directory, why)
                                           : 1;
    return is_current >= 0 && open_folder(&stored, why) &&
           (is_current ? store_changed(vm, &stored, records, false, why)
                       : store_described(vm, &stored, NULL, why));
}

static bool has_same_disks(const struct vm *vm, struct json_object *stored)
{
    CLEANUP_JSON struct json_object *description = vm_describe(vm);
    return json_object_equal(json_object_object_get(description, "disks"),
                             json_object_object_get(stored, "disks")) != 0;
}

static bool list_images(const struct stored *stored, struct disk_records *records, struct text *why)
{
    int result = records->is_earlier ? earlier_layout_list_images(stored->folder, records) : 0;
    return result == 0 || fail(stored, "the directory", result, why);
}

bool vm_record_lacks_space(const struct text *why)
{
    return why->code == code_of_errno(ENOSPC) || why->code == code_of_errno(EDQUOT);
}

bool vm_save(const struct vm *vm, const char *directory, struct text *why)
{
    STORED(stored, directory);
    DISK_RECORDS(records);
    if (!open_folder(&stored, why))
        return false;
    int result = load(&stored);
    bool is_new = result == -ENOENT;
    if (is_new || result == -EBADMSG || result == -ELOOP || result == -ENXIO || result == -EMLINK) {
        json_object_put(stored.json); // the description that replaces it may have the records
        stored.json = json_object_get(vm->json);
    } else if (result != 0) {
        return fail(&stored, VM_DESCRIPTION, result, why);
    }
    int is_current = list_of(stored.json) != NULL                 ? 1
                     : !is_new && has_same_disks(vm, stored.json) ? 0
                                                                  : may_convert(directory, why);
    if (is_current <= 0)
        return is_current == 0 && store_described(vm, &stored, NULL, why);
    if (is_new && list_of(stored.json) == NULL) { // its disks get random IDs
        json_object_put(stored.json);
        stored.json = NULL;
    }
    if (!parse(&stored, true, &records, why) || (!is_new && !list_images(&stored, &records, why)))
        return false;
    TEXT(problem, 2 * PATH_MAX);
    if (store_changed(vm, &stored, &records, is_new, &problem))
        return true;
    // The description alone may still fit, and detaching a disk may be the way to free space.
    if (records.is_earlier && !is_new && vm_record_lacks_space(&problem))
        return store_described(vm, &stored, NULL, why);
    text_fail(why, problem.code, "%s", problem.bytes);
    return false;
}

// --- only the records ----------------------------------------------------------------------------

static bool store_records(const struct vm *vm, const struct stored *stored,
                          const struct disk_records *records, struct text *why)
{
    CLEANUP_JSON struct json_object *list = disk_records_encode(records);
    CLEANUP_FREE struct vm *present = as_stored(vm, stored);
    return json_object_equal(list, list_of(stored->json)) != 0 ||
           store(present, stored, with_list(stored->json, json_object_get(list)), why);
}

bool vm_record_note_serials(const struct vm *vm, struct text *why)
{
    STORED(stored, vm->directory);
    DISK_RECORDS(records);
    if (!open_stored(&stored, why) || !parse(&stored, list_of(stored.json) != NULL, &records, why))
        return false;
    CLEANUP_JSON struct json_object *before = earlier_layout_encode_serials(&records);
    vm_record_complete(vm, &records);
    CLEANUP_JSON struct json_object *after = earlier_layout_encode_serials(&records);
    if (json_object_equal(before, after) != 0)
        return true;
    return records.is_earlier ? earlier_layout_store_serials(stored.folder, &records) == 0 ||
                                    failure_of_errno(why, vm->directory)
                              : store_records(vm, &stored, &records, why);
}

bool vm_record_update(const struct vm *vm, struct text *why)
{
    STORED(stored, vm->directory);
    DISK_RECORDS(records);
    if (!open_stored(&stored, why) ||
        (list_of(stored.json) == NULL && !upgrade_gate_check(vm->directory, why)) ||
        !parse(&stored, true, &records, why) || !list_images(&stored, &records, why))
        return false;
    for (size_t i = records.count; i-- > 0;) {
        struct disk_record *record = &records.each[i];
        if (!has_disk(vm, &records, record) && disk_records_is_gone(&records, record))
            disk_records_remove(&records, record);
    }
    vm_record_complete(vm, &records);
    if (!records.is_earlier) // a killed conversion or a revert may have left them
        earlier_layout_remove(stored.folder);
    return store_records(vm, &stored, &records, why);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/disk_serials.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/mount_type.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/space/full_volume.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/foreign_disk.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/vm_labels.h"

static uint64_t random_number(void)
{
    uint64_t number;
    CHECK(getrandom(&number, sizeof(number), 0) == sizeof(number));
    return number;
}

// --- the file ------------------------------------------------------------------------------------

// Empty if there is none, and NULL after a failure.
static struct json_object *load(const struct vm *vm, struct text *why)
{
    struct json_object *record;
    if (!vm_read_record(vm, VM_SERIALS, &record, why))
        return NULL;
    return record != NULL ? record : json_object_new_object();
}

// The temporary name is random: a snapshot of a running VM records without the VM's lock.
static bool store(const struct vm *vm, struct json_object *record, struct text *why)
{
    TEXT(next, 48);
    text_add(&next, "." VM_SERIALS ".%016" PRIx64, random_number());
    CLEANUP_CLOSE int folder = vm_open(vm, ".", O_RDONLY | O_DIRECTORY, 0);
    struct draft_content content = {.mode = 0644, .temporary = next.bytes};
    content.bytes = json_record_encode(
        record, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_NOSLASHESCAPE, &content.length);
    if (folder >= 0 && full_volume_settle(folder, VM_SERIALS, record,
                                          draft_replace(folder, VM_SERIALS, &content)) == 0)
        return true;
    text_fail(why, code_of_errno(errno), "%s/" VM_SERIALS ": %s", vm->directory,
              path_beneath_error_text(-errno));
    return false;
}

// Takes the record, which is NULL after a failure.
static bool store_if_changed(const struct vm *vm, struct json_object *record, struct text *why)
{
    CLEANUP_JSON struct json_object *stored = record != NULL ? load(vm, why) : NULL;
    bool is_done =
        stored != NULL && (json_object_equal(stored, record) != 0 || store(vm, record, why));
    json_object_put(record);
    return is_done;
}

// --- entries -------------------------------------------------------------------------------------

static const char *key_of(const struct vm *vm, const char *disk)
{
    const char *name = vm_inside(vm, disk);
    return name != NULL ? name : disk;
}

// "": none.
static const char *get(struct json_object *record, const char *key)
{
    struct json_object *value = json_object_object_get(record, key);
    const char *serial =
        json_object_is_type(value, json_type_string) ? json_object_get_string(value) : "";
    return strlen(serial) < DISK_SERIAL_BYTES ? serial : "";
}

// A disk that was moved has passed its number on; its old file may be attached again.
static bool is_taken(const struct vm *vm, struct json_object *record, unsigned index,
                     const char *serial)
{
    for (unsigned i = 0; i < index; i++) {
        if (strcmp(get(record, key_of(vm, vm->disks[i])), serial) == 0)
            return true;
    }
    return false;
}

// As export_open.c makes it. Nothing is added if the daemon does not answer.
static void add_default(const char *file, struct text *serial)
{
    struct json_object *answer =
        program_ask((const char *const[]){"lunfs", "stat", file, "--json", "--no-extents", NULL});
    if (answer != NULL)
        text_add(serial, "%llx.%llx", json_number(answer, "inode"),
                 json_number(answer, "generation") & 0xffffff);
    json_object_put(answer);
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
        text_add(serial, "%016" PRIx64, random_number());
}

struct json_object *disk_serials_collect(const struct vm *vm, struct text *why)
{
    struct json_object *record = load(vm, why);
    if (record == NULL || mount_type_is_foreign(vm->directory))
        return record;
    for (unsigned i = 0; i < vm->disk_count; i++) {
        const char *key = key_of(vm, vm->disks[i]);
        TEXT(serial, DISK_SERIAL_BYTES);
        text_add(&serial, "%s", get(record, key));
        if (serial.length == 0)
            add_present(vm, vm->disks[i], &serial);
        if (serial.length == 0)
            continue;
        if (is_taken(vm, record, i, serial.bytes))
            snprintf(serial.bytes, serial.capacity, "%016" PRIx64, random_number());
        json_add_text(record, key, serial.bytes);
    }
    return record;
}

bool disk_serials_find(const struct vm *vm, const char *disk, char serial[DISK_SERIAL_BYTES],
                       struct text *why)
{
    CLEANUP_JSON struct json_object *record = load(vm, why);
    text_copy(serial, DISK_SERIAL_BYTES, get(record, key_of(vm, disk)));
    return record != NULL;
}

bool disk_serials_record(const struct vm *vm, struct text *why)
{
    return store_if_changed(vm, disk_serials_collect(vm, why), why);
}

bool disk_serials_merge(const struct vm *vm, struct json_object *collected, struct text *why)
{
    struct json_object *record = load(vm, why);
    if (record == NULL)
        return false;
    json_object_object_foreach(collected, key, value)
    {
        if (*get(record, key) == '\0')
            json_object_object_add(record, key, json_object_get(value));
    }
    return store_if_changed(vm, record, why);
}

// The source's entry stays, for a revert to a snapshot that has no record.
bool disk_serials_inherit(const struct vm *vm, const char *source, const char *target,
                          struct text *why)
{
    struct json_object *record = disk_serials_collect(vm, why);
    if (record == NULL)
        return false;
    json_add_text(record, key_of(vm, target), get(record, key_of(vm, source)));
    return store_if_changed(vm, record, why);
}

void disk_serials_forget(const struct vm *vm, const char *disk)
{
    TEXT(ignored, 1); // an entry that stays names no disk of the VM
    struct json_object *record = load(vm, &ignored);
    if (record == NULL) // no VM starts with it
        return;
    json_object_object_del(record, key_of(vm, disk));
    store_if_changed(vm, record, &ignored);
}

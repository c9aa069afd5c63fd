// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/record/disk_records.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/vm/record/disk_owner.h"
#include "vhd/host/name.h"

#define ROLE_SEED "cloud-init"

enum { MEMBER_NAME_BYTES = 200, MEMBER_TRIES = 1000 };

void disk_records_deinit(struct disk_records *records)
{
    while (records->count > 0)
        free(records->each[--records->count].file);
    free(records->each);
    *records = (struct disk_records){.count = 0};
}

// --- entries -------------------------------------------------------------------------------------

static const char *name_of(const struct disk_records *records, const char *file)
{
    size_t length = strlen(records->directory);
    bool is_inside = strncmp(file, records->directory, length) == 0 && file[length] == '/';
    const char *name = is_inside ? file + length + 1 : file;
    while (strncmp(name, "./", 2) == 0 && name[2] != '/') // as people write it
        name += 2;
    return name;
}

void disk_records_path(const struct disk_records *records, const char *file, char path[PATH_MAX])
{
    struct text text;
    text_init(&text, path, PATH_MAX);
    text_add(&text, "%s%s%s", *file == '/' ? "" : records->directory, *file == '/' ? "" : "/",
             file);
}

struct disk_record *disk_records_find(const struct disk_records *records, const char *file)
{
    for (size_t i = 0; i < records->count; i++) {
        if (strcmp(records->each[i].file, name_of(records, file)) == 0)
            return &records->each[i];
    }
    return NULL;
}

struct disk_record *disk_records_find_id(const struct disk_records *records, const char *id)
{
    for (size_t i = 0; i < records->count; i++) {
        if (strcmp(records->each[i].id, id) == 0)
            return &records->each[i];
    }
    return NULL;
}

struct disk_record *disk_records_put(struct disk_records *records, const char *file,
                                     const struct disk_record *model)
{
    struct disk_record copy = *model, *record = disk_records_find(records, file);
    copy.file = record != NULL ? record->file : strdup(name_of(records, file));
    CHECK(copy.file != NULL);
    if (record == NULL) {
        records->each = memory_resize(records->each, records->count + 1, sizeof(copy));
        record = &records->each[records->count++];
    }
    *record = copy;
    return record;
}

void disk_records_remove(struct disk_records *records, struct disk_record *record)
{
    free(record->file);
    records->count--;
    memmove(record, record + 1,
            (size_t)(records->each + records->count - record) * sizeof(*record));
}

static bool is_missing(const struct disk_records *records, const char *file)
{
    char path[PATH_MAX];
    struct stat status;
    disk_records_path(records, file, path);
    return lstat(path, &status) != 0 && errno == ENOENT;
}

// Only root can see that a disk outside is still the VM's.
bool disk_records_is_gone(const struct disk_records *records, const struct disk_record *record)
{
    struct disk_owner owner;
    if (record->is_attached || records->is_of_snapshot)
        return false;
    return is_missing(records, record->file) ||
           (*record->file == '/' && geteuid() == 0 &&
            (!disk_owner_read(record->file, &owner) || strcmp(owner.vm, records->vm_id) != 0));
}

// An unused disk may have been renamed, as when another VM has given it back.
static struct disk_record *add_distinct(struct disk_records *records, const char *name,
                                        struct disk_record *model)
{
    struct disk_record *same = disk_records_find_id(records, model->id);
    records->is_stale |= same != NULL;
    if (same != NULL && disk_records_is_gone(records, same)) {
        text_copy(model->serial, sizeof(model->serial), same->serial);
        model->is_seed |= same->is_seed;
        disk_records_remove(records, same);
    } else if (same != NULL) {
        persistent_id_derive(model->id, name, model->id);
    }
    return disk_records_put(records, name, model);
}

// A move may have changed the extension, and a clone may have added a number in front.
static bool has_name_of_seed(const char *name)
{
    const char *last = basename(name);
    last += strspn(last, "0123456789-");
    return strncmp(last, VM_SEED_DISK, strcspn(VM_SEED_DISK, ".") + 1) == 0;
}

// A disk that another VM has had keeps its ID.
static bool take_marked_id(struct disk_records *records, const char *name,
                           char id[PERSISTENT_ID_BYTES])
{
    char path[PATH_MAX];
    struct disk_owner mark;
    disk_records_path(records, name, path);
    if (records->is_of_snapshot || !disk_owner_read(path, &mark))
        return false;
    text_copy(id, PERSISTENT_ID_BYTES, mark.disk);
    records->is_stale = true;
    return true;
}

static void identify_unlisted(struct disk_records *records, const char *name,
                              struct disk_record *record)
{
    TEXT(salted, PERSISTENT_ID_BYTES + PATH_MAX);
    record->is_seed = has_name_of_seed(name);
    if ((*name == '/' || !record->is_attached) && take_marked_id(records, name, record->id))
        return;
    text_add(&salted, "%s%s", records->salt, name);
    persistent_id_derive("", salted.bytes, record->id);
    persistent_id_inherit(record->id, "", records->vm_id, record->id);
}

struct disk_record *disk_records_get(struct disk_records *records, const char *file)
{
    struct disk_record added = {.file = NULL}, *found = disk_records_find(records, file);
    if (found != NULL)
        return found;
    identify_unlisted(records, name_of(records, file), &added);
    return add_distinct(records, name_of(records, file), &added);
}

struct disk_record *disk_records_admit(struct disk_records *records, const char *file)
{
    struct disk_record added = {.is_seed = has_name_of_seed(file)};
    struct disk_record *found = disk_records_find(records, file);
    if (found != NULL)
        return found;
    if (!take_marked_id(records, file, added.id))
        persistent_id_make(added.id);
    return add_distinct(records, name_of(records, file), &added);
}

void disk_records_move(struct disk_records *records, const char *source, const char *target)
{
    struct disk_record *found = disk_records_get(records, source), moved = *found;
    disk_records_remove(records, found);
    if (*name_of(records, target) != '/' ||
        vhd_format_of_name(target) != vhd_format_of_name(source))
        *moved.member = '\0';
    moved.is_attached = false;
    disk_records_put(records, target, &moved);
}

static bool has_free_member(const struct disk_records *records, const struct disk_record *record)
{
    const char *name = record->member;
    for (size_t i = 0; i < records->count; i++) {
        if (&records->each[i] != record && strcmp(records->each[i].member, name) == 0)
            return false;
    }
    return *name >= '0' && *name <= '9' && strpbrk(name, "/=") == NULL && is_missing(records, name);
}

// It stays the same from one snapshot to the next, so that an increment has only the changes.
void disk_records_choose_member(const struct disk_records *records, struct disk_record *record,
                                size_t number)
{
    const char *name = basename(record->file);
    size_t length = strlen(name); // the ending is the format
    name += length > MEMBER_NAME_BYTES ? length - MEMBER_NAME_BYTES : 0;
    if (vhd_format_of_name(record->member) != vhd_format_of_name(record->file))
        *record->member = '\0';
    for (size_t end = number + MEMBER_TRIES; !has_free_member(records, record) && number < end;
         number++) {
        (void)snprintf(record->member, sizeof(record->member), "%zu-%.200s", number, name);
        for (char *sign; (sign = strchr(record->member, '=')) != NULL;)
            *sign = '-';
    }
}

// --- JSON ----------------------------------------------------------------------------------------

bool disk_records_are_valid(struct json_object *list)
{
    char id[PERSISTENT_ID_BYTES];
    bool is_valid = json_string(list, "vm") != NULL &&
                    json_object_is_type(json_object_object_get(list, "disks"), json_type_array);
    for (unsigned i = 0; i < json_count(list, "disks") && is_valid; i++) {
        struct json_object *entry = json_element(list, "disks", i);
        is_valid = *json_text(entry, "file") != '\0' &&
                   persistent_id_parse(json_text(entry, "id"), id) &&
                   strlen(json_text(entry, "serial")) < DISK_SERIAL_BYTES;
    }
    return is_valid;
}

// `entry` may be NULL, or lack the ID.
static void parse_entry(struct disk_records *records, struct json_object *list,
                        struct json_object *entry, const char *name, bool is_attached)
{
    struct disk_record record = {.is_attached = is_attached};
    if (*name == '\0' || strlen(name) >= PATH_MAX || disk_records_find(records, name) != NULL)
        return;
    if (persistent_id_parse(json_text(entry, "id"), record.id)) {
        persistent_id_inherit(record.id, json_text(list, "vm"), records->vm_id, record.id);
        // Release 0.4.0 has a second ID for the file that a killed move leaves behind.
        if (disk_records_find_id(records, record.id) != NULL &&
            persistent_id_parse(json_text(entry, "left"), record.id))
            persistent_id_inherit(record.id, json_text(list, "vm"), records->vm_id, record.id);
        record.is_seed = strcmp(json_text(entry, "role"), ROLE_SEED) == 0 ||
                         (records->is_earlier && has_name_of_seed(name));
    } else {
        identify_unlisted(records, name, &record);
    }
    text_copy(record.serial, sizeof(record.serial), json_text(entry, "serial"));
    text_copy(record.member, sizeof(record.member), json_text(entry, "member"));
    record.was_outside = json_flag(entry, "outside") && records->is_of_snapshot;
    records->is_stale |= json_flag(entry, "outside");
    add_distinct(records, name, &record);
}

void disk_records_parse(struct disk_records *records, struct json_object *list,
                        struct json_object *attached)
{
    text_copy(records->salt, sizeof(records->salt),
              records->is_earlier ? json_text(list, "salt") : "unlisted/");
    for (size_t i = 0; i < json_length(attached); i++) {
        const char *name = name_of(records, json_object_get_string(json_at(attached, i)) ?: "");
        struct json_object *entry = NULL;
        for (unsigned k = json_count(list, "disks"); k-- > 0;) {
            if (strcmp(json_text(json_element(list, "disks", k), "file"), name) == 0)
                entry = json_element(list, "disks", k);
        }
        parse_entry(records, list, entry, name, true);
    }
    for (unsigned i = 0; i < json_count(list, "disks"); i++) {
        struct json_object *entry = json_element(list, "disks", i);
        parse_entry(records, list, entry, name_of(records, json_text(entry, "file")), false);
    }
}

struct json_object *disk_records_encode(const struct disk_records *records)
{
    struct json_object *list = json_object_new_object();
    json_add_text(list, "vm", records->vm_id);
    struct json_object *disks = json_add_array(list, "disks");
    for (size_t i = 0; i < records->count; i++) {
        const struct disk_record *record = &records->each[i];
        struct json_object *entry = json_append_object(disks);
        json_add_text(entry, "id", record->id);
        json_add_text(entry, "file", record->file);
        if (*record->serial != '\0')
            json_add_text(entry, "serial", record->serial);
        if (record->is_seed)
            json_add_text(entry, "role", ROLE_SEED);
        if (*record->member != '\0')
            json_add_text(entry, "member", record->member);
        if (record->was_outside)
            json_add_flag(entry, "outside", true);
    }
    return list;
}

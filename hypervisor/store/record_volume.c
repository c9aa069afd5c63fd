// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/record_volume.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/record_file.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"

enum { PROBLEM_BYTES = 200 };

void record_close(struct record *record)
{
    json_folder_close(&record->folder);
    cleanup_close_descriptor(&record->lock);
    json_object_put(record->value);
    record->value = NULL;
    record->lock = -1;
    record->is_damaged = false;
}

// --- names ---------------------------------------------------------------------------------------

struct record_file record_file(const struct record *record, const char *ending)
{
    struct record_file file;
    (void)snprintf(file.name, sizeof(file.name), "%s.%s", record->name, ending);
    return file;
}

struct record_file record_companion(const struct record *record, const char *companion)
{
    struct record_file file;
    bool is_ending = companion[0] == '.' || companion[0] == '\0';
    (void)snprintf(file.name, sizeof(file.name), "%s%s", is_ending ? record->name : "", companion);
    return file;
}

struct record_file record_own_file(const struct record *record)
{
    const struct record_kind *kind = record->kind;
    return record_companion(record, kind->inner_file != NULL ? kind->inner_file : kind->ending);
}

static bool is_name(const struct record_kind *kind, const char *name)
{
    size_t length = strlen(name);
    if (kind->only_name != NULL)
        return strcmp(name, kind->only_name) == 0;
    if (kind->inner_file != NULL)
        return length > 0 && length < RECORD_KEY_BYTES && name[0] != '.' &&
               strchr(name, '/') == NULL;
    return length > 0 && length < (kind->has_long_names ? RECORD_KEY_BYTES : RECORD_NAME_BYTES) &&
           name[0] != '-' && strspn(name, NAME_CHARACTERS) == length;
}

bool record_check_name(const struct record_kind *kind, const char *name, struct text *why)
{
    if (is_name(kind, name))
        return true;
    text_fail(why, CODE_SETTING,
              "invalid name '%.80s' of a %s: use up to %d letters, digits, '_' and '-'", name,
              kind->noun, RECORD_NAME_BYTES - 1);
    return false;
}

// Cuts the entry of the kind's folder down to the name of a record, if it is one.
static bool take_entry(const struct json_folder *folder, const struct record_kind *kind,
                       char *entry)
{
    if (kind->inner_file != NULL) {
        TEXT(path, 2 * NAME_MAX);
        text_add(&path, "%s/%s", entry, kind->inner_file);
        return is_name(kind, entry) &&
               (faccessat(folder->descriptor, path.bytes, F_OK, AT_SYMLINK_NOFOLLOW) == 0 ||
                (errno != ENOENT && errno != ENOTDIR));
    }
    char *end = entry + strspn(entry, NAME_CHARACTERS);
    bool has_ending = strcmp(end, kind->ending) == 0;
    *end = '\0';
    return has_ending && is_name(kind, entry);
}

bool record_list_on(const char *volume, const struct record_kind *kind, struct paths *names,
                    struct text *why)
{
    CLEANUP_PATHS struct paths entries = {.count = 0};
    JSON_FOLDER(folder);
    if (!json_folder_open_private(&folder, volume, kind->folder, false, why) ||
        (folder.descriptor >= 0 && !json_folder_list(&folder, &entries, why)))
        return false;
    for (size_t i = 0; i < entries.count; i++) {
        RECORD(record);
        TEXT(ignored, 1); // a record that cannot be read is listed
        char *name = entries.each[i];
        if (!take_entry(&folder, kind, name) || paths_have(names, name))
            continue;
        if (!kind->has_revision || !record_find_on(&record, volume, kind, name, &ignored) ||
            record.value != NULL)
            paths_add(names, name);
    }
    return true;
}

bool record_find_setting_on(const char *volume, const struct record_kind **kind, struct text *why)
{
    for (const struct record_kind *const *each = record_kinds; (*kind = *each) != NULL; each++) {
        CLEANUP_PATHS struct paths names = {.count = 0};
        if ((*kind)->is_setting && !record_list_on(volume, *kind, &names, why))
            return false;
        if (names.count > 0)
            break;
    }
    return true;
}

// --- one record ----------------------------------------------------------------------------------

bool record_open_on(struct record *record, const char *volume, const struct record_kind *kind,
                    const char *name, bool creates, struct text *why)
{
    TEXT(below, 2 * NAME_MAX);
    record_close(record);
    if (!record_check_name(kind, name, why))
        return false;
    record->kind = kind;
    text_copy(record->name, sizeof(record->name), name);
    text_copy(record->volume, sizeof(record->volume), volume);
    text_add(&below, "%s", kind->folder);
    if (kind->inner_file != NULL)
        text_add(&below, "/%s", name);
    return json_folder_open_private(&record->folder, volume, below.bytes, creates, why);
}

bool record_reload(struct record *record, struct text *why)
{
    const struct record_file file = record_own_file(record);
    int folder = record->folder.descriptor;
    json_object_put(record->value);
    record->value = NULL;
    if (folder < 0)
        return true;
    CLEANUP_JSON struct json_object *value = record->kind->is_unversioned
                                                 ? record_read_unversioned(folder, file.name)
                                                 : record_read(folder, file.name);
    record->is_damaged = value == NULL && errno == EBADMSG;
    if (value == NULL)
        return errno == ENOENT || json_folder_fail(&record->folder, file.name, why);
    struct json_object *revision = json_object_object_get(value, "revision");
    if (!record->kind->has_revision || !json_object_is_type(revision, json_type_int) ||
        json_object_get_int64(revision) != 0)
        record->value = json_object_get(value);
    return true;
}

bool record_find_on(struct record *record, const char *volume, const struct record_kind *kind,
                    const char *name, struct text *why)
{
    return record_open_on(record, volume, kind, name, false, why) && record_reload(record, why);
}

static int lock_with_flock(const struct json_folder *folder, const char *name, bool waits,
                           struct text *why)
{
    int file = path_beneath_open(folder->descriptor, name, O_RDWR | O_CREAT, 0600);
    if (file >= 0 && TEMP_FAILURE_RETRY(flock(file, LOCK_EX | (waits ? 0 : LOCK_NB))) == 0)
        return file;
    bool is_held = file >= 0 && errno == EAGAIN;
    if (!is_held)
        json_folder_fail(folder, name, why);
    cleanup_close_descriptor(&file);
    return is_held ? -EAGAIN : -EIO;
}

int record_lock_folder(const struct json_folder *folder, const struct record_kind *kind, bool waits,
                       struct text *why)
{
    return (kind->uses_flock ? lock_with_flock : json_folder_lock)(folder, kind->lock, waits, why);
}

bool record_save(const struct record *record, struct text *why)
{
    const struct record_file file = record_own_file(record);
    return (record->kind->is_spared ? record_write_spared : record_write)(
               record->folder.descriptor, file.name, record->value) ||
           json_folder_fail(&record->folder, file.name, why);
}

bool record_unlink(const struct record *record, struct text *why)
{
    return json_folder_remove_spared(&record->folder, record_own_file(record).name, why);
}

bool record_is_same(const struct record *one, const struct record *other)
{
    const char *id = json_text(one->value, "id");
    return !one->kind->is_setting || json_object_equal(one->value, other->value) ||
           (*id != '\0' && strcmp(id, json_text(other->value, "id")) == 0);
}

// --- as a struct ---------------------------------------------------------------------------------

bool record_decode(const struct record *record, const struct layout *layout, void *object,
                   struct text *why)
{
    TEXT(problem, PROBLEM_BYTES);
    if (layout_read(layout, record->value, object, &problem))
        return true;
    text_fail(why, CODE_FILE, "%s/%s is damaged: %s", record->folder.path,
              record_own_file(record).name, problem.bytes);
    return false;
}

bool record_store(struct record *record, const struct layout *layout, const void *object,
                  struct text *why)
{
    json_object_put(record->value);
    record->value = layout_write(layout, object);
    return record_save(record, why);
}

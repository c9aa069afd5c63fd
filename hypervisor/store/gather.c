// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/gather.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/record_file.h"
#include "hypervisor/store/record_volume.h"

enum { REST_MS = 50, US_PER_MS = 1000, NUMBER_MAX = 99, STEM_BYTES = RECORD_NAME_BYTES - 4 };
enum { ENTRY_STEM_BYTES = 60 };

struct gathering {
    const char *volume, *home;
    unsigned patience_ms;
    const struct record_kind *kind;
    struct text *why;
};

bool gather_is_needed(const char *volume)
{
    for (const struct record_kind *const *kind = record_kinds; *kind != NULL; kind++) {
        CLEANUP_PATHS struct paths names = {.count = 0};
        TEXT(ignored, 1); // a doubt counts as work, which then says why
        if (!(*kind)->stays_on_volume &&
            (!record_list_on(volume, *kind, &names, &ignored) || names.count > 0))
            return true;
    }
    return false;
}

// --- locks ---------------------------------------------------------------------------------------

// The kind's lock, or with a `name` that one. Never waits for long: the caller may hold it itself.
static int lock(const struct gathering *gathering, const struct json_folder *folder,
                const char *name)
{
    for (unsigned waited_ms = 0;; waited_ms += REST_MS) {
        int file = name != NULL
                       ? json_folder_lock(folder, name, false, gathering->why)
                       : record_lock_folder(folder, gathering->kind, false, gathering->why);
        if (file != -EAGAIN)
            return file;
        if (waited_ms >= gathering->patience_ms)
            break;
        usleep(REST_MS * US_PER_MS);
    }
    text_fail(gathering->why, CODE_BUSY, "a %s is in use: another process holds %s/%s",
              gathering->kind->noun, folder->path, name != NULL ? name : gathering->kind->lock);
    return -1;
}

// The folder of a record's companions, and the lock of their writer.
struct workplace {
    struct json_folder folder;
    int lock;
};

static void workplace_close(struct workplace *workplace)
{
    cleanup_close_descriptor(&workplace->lock);
    json_folder_close(&workplace->folder);
}

#define WORKPLACE(name)                                                                            \
    __attribute__((cleanup(workplace_close))) struct workplace name = {.folder.descriptor = -1,    \
                                                                       .lock = -1}

static bool workplace_take(struct workplace *workplace, const struct gathering *gathering,
                           const struct record *record)
{
    const struct record_kind *kind = gathering->kind;
    if (kind->work_lock == NULL)
        return true;
    if (!json_folder_open(&workplace->folder, &record->folder, kind->work_folder, true,
                          gathering->why))
        return false;
    workplace->lock =
        lock(gathering, &workplace->folder, record_companion(record, kind->work_lock).name);
    return workplace->lock >= 0;
}

// --- files ---------------------------------------------------------------------------------------

struct file {
    const struct json_folder *folder;
    struct record_file file;
};

static bool examine(struct file file, struct stat *status)
{
    return fstatat(file.folder->descriptor, file.file.name, status, AT_SYMLINK_NOFOLLOW) == 0;
}

static bool is_newer(struct file one, struct file other)
{
    struct stat first, second;
    if (!examine(one, &first) || !examine(other, &second))
        return examine(one, &first);
    return first.st_mtim.tv_sec != second.st_mtim.tv_sec
               ? first.st_mtim.tv_sec > second.st_mtim.tv_sec
               : first.st_mtim.tv_nsec > second.st_mtim.tv_nsec;
}

static void copy_time(struct file from, struct file to)
{
    struct stat status;
    if (examine(from, &status))
        utimensat(to.folder->descriptor, to.file.name,
                  (const struct timespec[]){status.st_atim, status.st_mtim}, AT_SYMLINK_NOFOLLOW);
}

// An empty one says something by its time.
static bool copy_companion(struct file from, struct file to, struct text *why)
{
    CLEANUP_JSON struct json_object *value = NULL;
    struct stat status;
    if (!is_newer(from, to) || !examine(from, &status))
        return true;
    if (status.st_size == 0) {
        CLEANUP_CLOSE int file =
            path_beneath_open(to.folder->descriptor, to.file.name, O_WRONLY | O_CREAT, 0600);
        if (file < 0)
            return json_folder_fail(to.folder, to.file.name, why);
    } else if (!json_folder_load(from.folder, from.file.name, &value, why) ||
               (value != NULL && !json_folder_save_spared(to.folder, to.file.name, value, why))) {
        return false;
    }
    copy_time(from, to);
    return true;
}

// --- one record ----------------------------------------------------------------------------------

static struct file file_of(const struct record *record)
{
    return (struct file){&record->folder, record_own_file(record)};
}

static bool is_later(const struct record *one, const struct record *other)
{
    if (other->value == NULL)
        return true;
    return one->kind->has_revision
               ? json_number(one->value, "revision") > json_number(other->value, "revision")
               : is_newer(file_of(one), file_of(other));
}

static bool copy(const struct gathering *gathering, const struct record *from,
                 const struct workplace *old, struct record *to)
{
    WORKPLACE(new);
    if (!workplace_take(&new, gathering, to))
        return false;
    for (const char *const *each = from->kind->companions; each != NULL && *each != NULL; each++) {
        if (!copy_companion((struct file){&old->folder, record_companion(from, *each)},
                            (struct file){&new.folder, record_companion(to, *each)},
                            gathering->why))
            return false;
    }
    if (!is_later(from, to))
        return true;
    json_object_put(to->value);
    to->value = json_object_get(from->value);
    if (!record_save(to, gathering->why))
        return false;
    copy_time(file_of(from), file_of(to));
    return true;
}

static struct json_object *find_entry(struct json_object *entries, const char *name)
{
    for (size_t i = 0; i < json_length(entries); i++) {
        if (strcasecmp(json_text(json_at(entries, i), "name"), name) == 0)
            return json_at(entries, i);
    }
    return NULL;
}

static void join_entry(struct json_object *entries, struct json_object *entry)
{
    char stem[ENTRY_STEM_BYTES + 1];
    text_copy(stem, sizeof(stem), json_text(entry, "name"));
    for (unsigned number = 2;; number++) {
        struct json_object *found = find_entry(entries, json_text(entry, "name"));
        TEXT(name, sizeof(stem) + 16);
        if (found == NULL)
            json_object_array_add(entries, json_object_get(entry));
        if (found == NULL || json_number(found, "added_ms") == json_number(entry, "added_ms"))
            return;
        text_add(&name, "%s-%u", stem, number);
        json_add_text(entry, "name", name.bytes);
    }
}

static bool join(const struct record *from, const struct record *to, struct text *why)
{
    const char *member = from->kind->entries;
    if (json_count(to->value, member) == 0)
        json_add_array(to->value, member);
    for (unsigned i = 0; i < json_count(from->value, member); i++)
        join_entry(json_object_object_get(to->value, member), json_element(from->value, member, i));
    return record_save(to, why);
}

static bool is_free_for(const struct record *from, const struct record *to)
{
    return to->value == NULL || record_is_same(from, to);
}

// Opens the record that `from` becomes in the home.
static bool open_target(const struct gathering *gathering, const struct record *from,
                        struct record *to)
{
    const struct record_kind *kind = gathering->kind;
    char name[RECORD_KEY_BYTES];
    text_copy(name, sizeof(name), from->name);
    for (unsigned number = 2; number <= NUMBER_MAX; number++) {
        if (!record_open_on(to, gathering->home, kind, name, true, gathering->why) ||
            !record_reload(to, gathering->why))
            return false;
        if (is_free_for(from, to) || kind->entries != NULL)
            return true;
        if (kind->only_name != NULL)
            break;
        (void)snprintf(name, sizeof(name), "%.*s-%u", STEM_BYTES, from->name, number);
    }
    text_fail(gathering->why, CODE_SETTINGS,
              "%s and %s each have a %s of their own; remove one of the two", from->folder.path,
              to->folder.path, kind->noun);
    return false;
}

static bool remove_companions(const struct record *record, const struct workplace *workplace,
                              struct text *why)
{
    for (const char *const *each = record->kind->companions; each != NULL && *each != NULL;
         each++) {
        if (!json_folder_remove_spared(&workplace->folder, record_companion(record, *each).name,
                                       why))
            return false;
    }
    return true;
}

static bool gather_record(const struct gathering *gathering, const char *name)
{
    RECORD(from);
    RECORD(to);
    WORKPLACE(old);
    struct text *why = gathering->why;
    if (!record_find_on(&from, gathering->volume, gathering->kind, name, why))
        return false;
    return from.value == NULL ||
           (workplace_take(&old, gathering, &from) && open_target(gathering, &from, &to) &&
            (is_free_for(&from, &to) ? copy(gathering, &from, &old, &to) : join(&from, &to, why)) &&
            record_unlink(&from, why) && remove_companions(&from, &old, why));
}

// --- one kind ------------------------------------------------------------------------------------

// Such a folder also has locks and spare files. Release 0.4.0 would take it for a record.
static bool remove_folder(const struct gathering *gathering, const struct json_folder *folder)
{
    const struct record_kind *kind = gathering->kind;
    if (kind->only_name == NULL && kind->inner_file == NULL)
        return true;
    CLEANUP_CLOSE int root = path_named_open_folder(gathering->volume, RECORD_ROOT, false);
    return (root >= 0 && path_beneath_remove_tree(root, kind->folder, NULL) == 0) ||
           json_folder_fail(folder, "", gathering->why);
}

static bool gather_records(const struct gathering *gathering, const struct paths *names)
{
    struct gathering rest = *gathering;
    JSON_FOLDER(home);
    TEXT(ignored, 1); // `why` has the first failure
    if (!json_folder_open_private(&home, rest.home, rest.kind->folder, true, rest.why))
        return false;
    CLEANUP_CLOSE int held = rest.kind->lock != NULL ? lock(&rest, &home, NULL) : -1;
    if (rest.kind->lock != NULL && held < 0)
        return false;
    for (size_t i = 0; i < names->count; i++) {
        if (!gather_record(&rest, names->each[i]))
            rest.why = &ignored;
    }
    return rest.why == gathering->why;
}

static bool gather_kind(const struct gathering *gathering)
{
    const struct record_kind *kind = gathering->kind;
    CLEANUP_PATHS struct paths names = {.count = 0};
    JSON_FOLDER(folder);
    if (!json_folder_open_private(&folder, gathering->volume, kind->folder, false, gathering->why))
        return false;
    if (folder.descriptor < 0)
        return true;
    CLEANUP_CLOSE int held = kind->lock != NULL ? lock(gathering, &folder, NULL) : -1;
    return (kind->lock == NULL || held >= 0) &&
           record_list_on(gathering->volume, kind, &names, gathering->why) &&
           (names.count == 0 || gather_records(gathering, &names)) &&
           remove_folder(gathering, &folder);
}

// A log that cannot be moved is no reason to keep a volume.
bool gather_volume(const char *volume, const char *home, unsigned patience_ms, struct text *why)
{
    bool is_whole = true;
    TEXT(ignored, 1); // `why` has the first failure that matters
    for (const struct record_kind *const *kind = record_kinds; *kind != NULL; kind++) {
        bool matters = (*kind)->is_setting;
        const struct gathering gathering = {volume, home, patience_ms, *kind,
                                            is_whole && matters ? why : &ignored};
        if (!(*kind)->stays_on_volume && !gather_kind(&gathering) && matters)
            is_whole = false;
    }
    return is_whole;
}

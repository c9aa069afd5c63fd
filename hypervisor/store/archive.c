// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/archive.h"

#include <fcntl.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/child.h"
#include "base/host/clock.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/home.h"
#include "hypervisor/store/host_copy.h"
#include "hypervisor/store/record_file.h"
#include "hypervisor/store/record_volume.h"
#include "hypervisor/store/store.h"

#define FORMAT "lunvm settings"

enum { LINE_BYTES_MAX = 64 * 1024 };

// Settings of one volume that are a line of text, which every user may read.
static const struct line_kind {
    const char *key, *folder, *name, *noun;
} line_kinds[] = {
    {"engine", RECORD_ROOT, "engine", "default engine"},
    {"cpu", RECORD_ROOT "/cpu", "default", "CPU baseline"},
};

enum { LINE_KINDS = sizeof(line_kinds) / sizeof(line_kinds[0]) };

struct setting {
    struct json_object *stored;
    char kind[NAME_MAX + 1]; // a record kind's folder, or a line kind's key
    char name[RECORD_KEY_BYTES];
    char volume[PATH_MAX]; // of one that stays there
    struct json_object *value;
};

struct archive {
    struct json_object *stored;
    char format[sizeof(FORMAT)];
    uint64_t version, saved_ms;
    char store[PERSISTENT_ID_BYTES];
    struct layout_list settings;
    struct json_object *others;
    bool omits_damaged; // while it is filled
};

static const struct layout setting_layout =
    LAYOUT(struct setting, LAYOUT_MEMBER(struct setting, kind, LAYOUT_TEXT, .is_required = true),
           LAYOUT_MEMBER(struct setting, name, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct setting, volume, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct setting, value, LAYOUT_JSON, .is_required = true));

static const struct layout archive_layout =
    LAYOUT(struct archive, LAYOUT_MEMBER(struct archive, format, LAYOUT_TEXT, .is_required = true),
           LAYOUT_MEMBER(struct archive, version, LAYOUT_NUMBER, .is_required = true),
           LAYOUT_MEMBER(struct archive, saved_ms, LAYOUT_NUMBER),
           LAYOUT_MEMBER(struct archive, store, LAYOUT_TEXT),
           LAYOUT_MEMBER(struct archive, settings, LAYOUT_LIST, .is_required = true,
                         .item = &setting_layout),
           LAYOUT_NAMED(ARCHIVE_OTHERS, struct archive, others, LAYOUT_JSON));

static void archive_release(struct archive *archive)
{
    layout_release(&archive_layout, archive);
}

#define ARCHIVE(name) __attribute__((cleanup(archive_release))) struct archive name = {.version = 0}

static struct setting *setting_at(const struct archive *archive, size_t index)
{
    return (struct setting *)archive->settings.items + index;
}

static bool fail_on(const char *path, struct text *why)
{
    text_fail(why, code_of_errno(errno), "%s: %s", path, path_beneath_error_text(-errno));
    return false;
}

static bool fail_with(const struct text *problem, struct text *why)
{
    text_fail(why, problem->code, "%s", problem->bytes);
    return false;
}

static bool fail_on_line(const char *mount, const struct line_kind *kind, struct text *why)
{
    text_fail(why, code_of_errno(errno), "%s/%s/%s: %s", mount, kind->folder, kind->name,
              path_beneath_error_text(-errno));
    return false;
}

// --- saving --------------------------------------------------------------------------------------

// It takes `value` over.
static void add(struct archive *archive, const char *kind, const char *name, const char *volume,
                struct json_object *value)
{
    struct setting *setting = layout_list_add(&archive->settings, &setting_layout);
    text_copy(setting->kind, sizeof(setting->kind), kind);
    text_copy(setting->name, sizeof(setting->name), name);
    text_copy(setting->volume, sizeof(setting->volume), volume);
    setting->value = value;
}

// `mount` is NULL for all of the store.
static bool add_records(struct archive *archive, const char *mount, const struct record_kind *kind,
                        struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    STORE(store);
    if (!(mount != NULL ? record_list_on(mount, kind, &names, why)
                        : record_list(kind, &names, why) && store_open(&store, why)))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        RECORD(record);
        TEXT(problem, STORE_WHY_BYTES);
        if (!(mount != NULL ? record_find_on(&record, mount, kind, names.each[i], &problem)
                            : record_find_in(&record, &store, kind, names.each[i], &problem)) &&
            !(record.is_damaged && archive->omits_damaged))
            return fail_with(&problem, why);
        if (record.value != NULL &&
            (mount != NULL || kind->saved_if == NULL || json_flag(record.value, kind->saved_if)))
            add(archive, kind->folder, record.name, kind->stays_on_volume ? record.volume : "",
                json_object_get(record.value));
    }
    return true;
}

// `*line` is the caller's; NULL if there is no such file.
static bool read_line(const char *mount, const struct line_kind *kind, char **line,
                      struct text *why)
{
    CLEANUP_CLOSE int folder = path_named_open_folder(mount, kind->folder, false);
    CLEANUP_CLOSE int file = folder >= 0 ? path_beneath_open(folder, kind->name, O_RDONLY, 0) : -1;
    size_t length;
    if (file < 0)
        return errno == ENOENT || fail_on_line(mount, kind, why);
    *line = child_read(file, LINE_BYTES_MAX, &length);
    return true;
}

static bool add_lines(struct archive *archive, const char *mount, struct text *why)
{
    for (size_t i = 0; i < LINE_KINDS; i++) {
        CLEANUP_FREE char *line = NULL;
        if (!read_line(mount, &line_kinds[i], &line, why))
            return false;
        if (line != NULL)
            add(archive, line_kinds[i].key, "", mount, json_object_new_string(line));
    }
    return true;
}

// A file that lacks a volume's settings must not pass for a whole one.
static bool add_all(struct archive *archive, const struct store *store, struct text *why)
{
    for (const struct record_kind *const *kind = record_kinds; *kind != NULL; kind++) {
        if ((*kind)->is_setting && !(*kind)->is_saved_as_other &&
            !add_records(archive, NULL, *kind, why))
            return false;
    }
    for (size_t i = 0; i < store->count; i++) {
        const struct store_volume *volume = &store->volumes[i];
        if (!store_check_usable(volume, why) ||
            (volume->role != STORE_COPY && !add_lines(archive, volume->mount, why)))
            return false;
    }
    return true;
}

static struct json_object *encode(struct archive *archive, const char *store_id)
{
    text_copy(archive->format, sizeof(archive->format), FORMAT);
    text_copy(archive->store, sizeof(archive->store), store_id);
    archive->version = RECORD_VERSION;
    archive->saved_ms = clock_now_ms(CLOCK_REALTIME);
    return layout_write(&archive_layout, archive);
}

// False with errno.
static bool write_archive(struct archive *archive, const char *store_id, int folder,
                          const char *name)
{
    struct draft_content content = {.mode = S_IRUSR | S_IWUSR};
    CLEANUP_JSON struct json_object *value = encode(archive, store_id);
    content.bytes = json_record_encode(
        value, JSON_C_TO_STRING_PRETTY | JSON_C_TO_STRING_NOSLASHESCAPE, &content.length);
    return draft_replace(folder, name, &content) == 0;
}

// Under a new name each time, so that a command that is repeated keeps the first state.
static bool write_on_volume(struct archive *archive, const char *store_id, const char *mount,
                            const char *stem, struct text *why)
{
    JSON_FOLDER(folder);
    TEXT(name, NAME_MAX + 1);
    text_add(&name, "%s-%llu.json", stem, (unsigned long long)clock_now_ms(CLOCK_REALTIME));
    return json_folder_open_private(&folder, mount, SIGN_FOLDER, true, why) &&
           (write_archive(archive, store_id, folder.descriptor, name.bytes) ||
            json_folder_fail(&folder, name.bytes, why));
}

// A rename would replace a device, such as /dev/stdout, and not write to it.
static bool check_replaceable(int folder, const char *name, const char *path, struct text *why)
{
    struct stat status;
    if (fstatat(folder, name, &status, AT_SYMLINK_NOFOLLOW) != 0 || S_ISREG(status.st_mode))
        return true;
    text_fail(why, CODE_FILE, "%s exists, and is not a regular file", path);
    return false;
}

bool archive_save(const char *path, struct json_object *others, size_t *count, struct text *why)
{
    STORE(store);
    ARCHIVE(archive);
    char name[NAME_MAX + 1];
    TEXT(ignored, 1); // store_open reports what matters here
    CLEANUP_CLOSE int folder = path_named_parent(path, name);
    if (folder < 0)
        return fail_on(path, why);
    store_tend(&ignored); // so that the file names the store
    if (!check_replaceable(folder, name, path, why) || !store_open(&store, why) ||
        !add_all(&archive, &store, why))
        return false;
    *count = archive.settings.count;
    archive.others = json_object_get(others);
    return write_archive(&archive, store.sign.store, folder, name) || fail_on(path, why);
}

struct json_object *archive_collect(struct json_object *others, struct text *why)
{
    STORE(store);
    ARCHIVE(archive);
    archive.others = json_object_get(others);
    return store_open(&store, why) && add_all(&archive, &store, why)
               ? encode(&archive, store.sign.store)
               : NULL;
}

static bool is_chosen(const struct record_kind *kind, enum archive_choice choice)
{
    return kind->is_setting &&
           (choice == ARCHIVE_ALL ||
            (choice == ARCHIVE_ACTING ? kind->acts_outside : !kind->stays_on_volume));
}

bool archive_set_aside(const char *mount, enum archive_choice choice, struct text *why)
{
    ARCHIVE(archive);
    SIGN(sign);
    for (const struct record_kind *const *kind = record_kinds; *kind != NULL; kind++) {
        if (is_chosen(*kind, choice) && !add_records(&archive, mount, *kind, why))
            return false;
    }
    if (archive.settings.count > 0 &&
        (!sign_read(mount, &sign, why) ||
         !write_on_volume(&archive, sign.store, mount, "set-aside", why)))
        return false;
    for (size_t i = 0; i < archive.settings.count; i++) {
        const struct setting *setting = setting_at(&archive, i);
        RECORD(record);
        if (!record_open_on(&record, mount, record_kind_of_folder(setting->kind), setting->name,
                            false, why) ||
            !record_unlink(&record, why))
            return false;
    }
    return true;
}

// --- checking a file -----------------------------------------------------------------------------

static const struct line_kind *line_kind_of(const struct setting *setting)
{
    for (size_t i = 0; i < LINE_KINDS; i++) {
        if (strcmp(line_kinds[i].key, setting->kind) == 0)
            return &line_kinds[i];
    }
    return NULL;
}

static bool check_setting(const struct setting *setting, archive_checker *check_record,
                          struct text *problem)
{
    TEXT(fault, STORE_PROBLEM_BYTES);
    const struct record_kind *kind = record_kind_of_folder(setting->kind);
    uint64_t version = json_number(setting->value, "version");
    if (line_kind_of(setting) != NULL && json_object_is_type(setting->value, json_type_string))
        return true;
    if (kind == NULL || !kind->is_setting) {
        text_add(problem, "this release does not know its setting '%.40s'", setting->kind);
        return false;
    }
    if (!record_check_name(kind, setting->name, problem))
        return false;
    if (!json_object_is_type(setting->value, json_type_object) ||
        (version != RECORD_VERSION && (version != 0 || !kind->is_unversioned)))
        text_add(problem, "its %s %s is damaged, or was saved by a newer lunvm", kind->noun,
                 setting->name);
    else if (!check_record(kind, setting->value, &fault))
        text_add(problem, "in its %s%s%s, %s", kind->noun, kind->only_name != NULL ? "" : " ",
                 kind->only_name != NULL ? "" : setting->name, fault.bytes);
    return problem->length == 0;
}

bool archive_check(struct json_object *file, archive_checker *check_record, struct text *problem)
{
    ARCHIVE(archive);
    if (strcmp(json_text(file, "format"), FORMAT) != 0)
        text_add(problem, "`lunvm settings save` has not written it");
    else if (json_number(file, "version") != RECORD_VERSION)
        text_add(problem, "a newer lunvm has saved it");
    if (problem->length > 0 || !layout_read(&archive_layout, file, &archive, problem))
        return false;
    for (size_t i = 0; i < archive.settings.count; i++) {
        if (!check_setting(setting_at(&archive, i), check_record, problem))
            return false;
    }
    return true;
}

// --- restoring -----------------------------------------------------------------------------------

__attribute__((format(printf, 2, 3))) static bool say(const struct archive_restoring *how,
                                                      const char *format, ...)
{
    va_list arguments;
    TEXT(sentence, STORE_WHY_BYTES);
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    how->say(sentence.bytes);
    return true;
}

static bool restore_line(const struct setting *setting, const struct line_kind *kind,
                         const struct archive_restoring *how, struct text *why)
{
    const char *line = json_object_get_string(setting->value);
    const struct draft_content content = {line, strlen(line), .mode = 0644};
    CLEANUP_FREE char *present = NULL;
    if (!read_line(setting->volume, kind, &present, why))
        return false;
    if (present != NULL && strcmp(present, line) == 0)
        return true;
    CLEANUP_CLOSE int folder = path_named_open_folder(setting->volume, kind->folder, true);
    if (folder < 0 || draft_replace(folder, kind->name, &content) != 0)
        return fail_on_line(setting->volume, kind, why);
    return say(how, "restored the %s of %s", kind->noun, setting->volume);
}

// To the hosts' copies, restored users must be a later state of the present ones.
static void follow_revision(const struct record *present, struct json_object *value)
{
    HOST_COPY(copy); // it is the latest if the record is damaged
    host_copy_read(present->kind, &copy);
    uint64_t known =
        MAX(json_number(present->value, "revision"), json_number(copy.value, "revision"));
    json_add_number(value, "revision", MAX(known, json_number(value, "revision")) + 1);
    if (present->value != NULL)
        json_add_text(value, "id", json_text(present->value, "id"));
}

static bool restore_record(const struct setting *setting, const struct record_kind *kind,
                           const struct archive_restoring *how, struct text *why)
{
    RECORD(record);
    TEXT(problem, STORE_WHY_BYTES);
    bool is_loaded =
        kind->stays_on_volume
            ? record_open_on(&record, setting->volume, kind, setting->name, true, &problem) &&
                  record_reload(&record, &problem)
            : record_take_any(&record, kind, setting->name, &problem);
    if (!is_loaded && !record.is_damaged)
        return fail_with(&problem, why);
    if (json_object_equal(record.value, setting->value))
        return true;
    if (kind->has_revision && record.value != NULL && !how->replaces_users)
        return say(how, "kept the %s, which has been changed; --users replaces it", kind->noun);
    if (kind->has_revision)
        follow_revision(&record, setting->value);
    json_object_put(record.value);
    record.value = json_object_get(setting->value);
    return record_save(&record, why) &&
           say(how, "restored the %s%s%s", kind->noun, kind->only_name != NULL ? "" : " ",
               kind->only_name != NULL ? "" : setting->name);
}

static bool restore_token(const struct setting *setting, const struct archive_restoring *how,
                          struct text *why)
{
    RECORD(revocation);
    TEXT(problem, STORE_WHY_BYTES);
    if (!record_find(&revocation, &revocation_records, setting->name, &problem) &&
        !revocation.is_damaged)
        return fail_with(&problem, why);
    if (revocation.value != NULL || revocation.is_damaged)
        return say(how, "left out the token %s, which has been revoked", setting->name);
    return restore_record(setting, &token_records, how, why);
}

static bool restore_setting(const struct store *store, const struct setting *setting,
                            const struct archive_restoring *how, struct text *why)
{
    const struct line_kind *line = line_kind_of(setting);
    const struct record_kind *kind = record_kind_of_folder(setting->kind);
    const struct store_volume *volume = store_find_volume(store, setting->volume);
    if ((line != NULL || kind->stays_on_volume) &&
        (volume == NULL || volume->is_copy || strcmp(volume->mount, setting->volume) != 0))
        return say(how, "left out the %s%s%s of %s, which is not mounted or is a copy",
                   line != NULL ? line->noun : kind->noun, line != NULL ? "" : " ", setting->name,
                   setting->volume);
    if (kind == &token_records)
        return restore_token(setting, how, why);
    return line != NULL ? restore_line(setting, line, how, why)
                        : restore_record(setting, kind, how, why);
}

static bool check_origin(const char *path, const struct archive *archive, const struct store *store,
                         const struct archive_restoring *how, struct text *why)
{
    if (store->is_on_copy) {
        store_explain_copy(store->home->mount, why);
        return false;
    }
    if (how->accepts_foreign ||
        (archive->store[0] != '\0' && strcmp(archive->store, store->sign.store) == 0))
        return true;
    text_fail(why, CODE_SETTINGS,
              "%s has the settings of another cluster, whose backups and sites its jobs would "
              "change; if this cluster replaces that one, use --force",
              path);
    return false;
}

bool archive_restore(const char *path, struct json_object *file, struct json_object *present_others,
                     const struct archive_restoring *how, struct text *why)
{
    STORE(store);
    ARCHIVE(archive);
    ARCHIVE(before);
    TEXT(ignored, 1); // store_open reports what matters here
    if (!layout_read(&archive_layout, file, &archive, why) || !store_open(&store, why) ||
        !check_origin(path, &archive, &store, how, why))
        return false;
    store_tend(&ignored);
    before.others = json_object_get(present_others);
    before.omits_damaged = true; // they may be what is to be restored
    if (!store_open(&store, why) || !add_all(&before, &store, why) ||
        !write_on_volume(&before, store.sign.store, store.home->mount, "before-restore", why))
        return false;
    for (size_t i = 0; i < archive.settings.count; i++) {
        if (!restore_setting(&store, setting_at(&archive, i), how, why))
            return false;
    }
    return true;
}

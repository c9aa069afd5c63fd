// SPDX-License-Identifier: Apache-2.0
// The places of a recovery: those that are given, and those that the lost settings name.
#include <string.h>

#include "base/json.h"
#include "base/memory.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/places/place_restic.h"
#include "hypervisor/manage/recovery/steps.h"
#include "hypervisor/store/store.h"

// The ID of a place of restic begins with that of its repository, and ends with that of its
// address.
enum { SAME_ID_LENGTH = 8 };

static struct source *add_source(struct recovery *recovery, const char *name, bool is_given)
{
    struct source **end = &recovery->sources, *source = memory_new(sizeof(*source));
    while (*end != NULL)
        end = &(*end)->next;
    *end = source;
    source->is_given = is_given;
    source->repository.folder.descriptor = source->repository.catalogs.descriptor = -1;
    source->repository.lock = -1;
    text_copy(source->repository.place.name, sizeof(source->repository.place.name), name);
    return source;
}

void recovery_close_sources(struct recovery *recovery)
{
    while (recovery->sources != NULL) {
        struct source *source = recovery->sources;
        recovery->sources = source->next;
        repository_close(&source->repository);
        generations_release(&source->generations);
        layout_release(&manifest_layout, &source->manifest);
        json_object_put(source->read);
        free(source->problem);
        free(source);
    }
}

// Each of `name` and `id` may be NULL for any.
static struct source *find(const struct recovery *recovery, const char *name, const char *id)
{
    struct source *source = recovery->sources;
    while (source != NULL &&
           ((name != NULL && strcmp(source->repository.place.name, name) != 0) ||
            (id != NULL && strncmp(source->repository.place.id, id, SAME_ID_LENGTH) != 0)))
        source = source->next;
    return source;
}

struct source *recovery_find_source(const struct recovery *recovery, const char *name)
{
    struct source *source = recovery->sources;
    while (source != NULL &&
           (source->problem != NULL || strcmp(source->repository.place.name, name) != 0))
        source = source->next;
    return source;
}

// --- opening -------------------------------------------------------------------------------------

static bool open_source(const struct recovery *recovery, struct source *source, struct text *why)
{
    struct repository *repository = &source->repository;
    struct place *place = &repository->place;
    bool is_restic = place_kind_of(place) == PLACE_RESTIC;
    text_copy(place->volume, sizeof(place->volume), recovery->home);
    repository->type = is_restic ? &restic_repository : &share_repository;
    if (!is_restic)
        return place_open_backups(place, &repository->folder, why) &&
               generations_list(repository, "", &source->generations, why);
    repository->restic = place_restic(place);
    return (*place->path != '/' || place_check_answers(place->path, why)) &&
           restic_repository_open(
               repository, recovery->wish->is_dry_run ? REPOSITORY_LIST : REPOSITORY_USE, why) &&
           generations_list(repository, "", &source->generations, why);
}

// `record` is NULL for a place whose key is not known. Returns whether that has added a source.
static bool open_record(struct recovery *recovery, const char *name, struct json_object *record,
                        const char *hint, bool is_given)
{
    const char *id = json_string(record, "id");
    struct source *source = id != NULL ? find(recovery, "", id) : NULL;
    TEXT(why, SERIES_WHY_BYTES);
    if (find(recovery, name, id) != NULL)
        return false;
    bool is_new = source == NULL;
    source = source ?: add_source(recovery, name, is_given);
    struct place *place = &source->repository.place;
    if (is_new && record == NULL)
        text_add(&why,
                 "a share does not store its key; give --kit, or its address with --key-file");
    else if (is_new && layout_read(&place_layout, record, place, &why) &&
             (paths_have(&recovery->wish->lost, name) || !open_source(recovery, source, &why)))
        text_add(&why, "%s", why.length > 0 ? hint : "--without names it");
    text_copy(place->name, sizeof(place->name), name);
    if (why.length > 0)
        layout_string_set(&source->problem, why.bytes);
    return is_new;
}

static bool define_share(struct place *place, const char *path, struct text *why)
{
    CLEANUP_JSON struct json_object *mark = NULL;
    JSON_FOLDER(folder);
    if (!place_open_directory(path, &folder, why) ||
        !json_folder_load(&folder, PLACE_MARK, &mark, why))
        return false;
    text_copy(place->kind, sizeof(place->kind), place_kind_names[PLACE_BACKUP]);
    text_copy(place->path, sizeof(place->path), folder.path);
    text_copy(place->id, sizeof(place->id), json_text(mark, "id"));
    return true;
}

static bool define(struct place *place, const struct recovery_wish *wish, const char *address,
                   struct text *why)
{
    struct place_wish restic = wish->place;
    enum restic_backend backend = restic_backend_of(address);
    TEXT(problem, SERIES_WHY_BYTES);
    place->stored = json_folder_new_value();
    if (!place_check_answers(address, why))
        return false;
    if (define_share(place, address, &problem))
        return true;
    if (restic.key_file == NULL) {
        text_fail(why, problem.code,
                  "%s; give the path of a share, or a repository of restic with --key-file",
                  problem.bytes);
        return false;
    }
    restic.where = address;
    if (wish->addresses.count > 1 && backend != RESTIC_SFTP)
        restic.ssh_config = NULL;
    if (wish->addresses.count > 1 && (backend == RESTIC_SFTP || backend == RESTIC_DIRECTORY))
        restic.credentials = restic.ca_file = NULL;
    text_copy(place->kind, sizeof(place->kind), place_kind_names[PLACE_RESTIC]);
    return place_restic_define(place, &restic, why);
}

static bool open_address(struct recovery *recovery, const char *address, struct text *why)
{
    struct source *source = add_source(recovery, "", true);
    if (!define(&source->repository.place, recovery->wish, address, why))
        return false;
    const struct source *first = find(recovery, NULL, source->repository.place.id);
    if (first == source)
        return open_source(recovery, source, why);
    text_fail(why, CODE_SETTING, "%s and %s are the same place, or copies of it; give only one",
              first->repository.place.path, address);
    return false;
}

static bool open_kit(struct recovery *recovery, struct text *why)
{
    struct kit *kit = &recovery->kit;
    if (!kit_read(kit, recovery->wish->kit, why))
        return false;
    for (size_t i = 0; i < kit->places.count; i++) {
        struct kit_place *place = (struct kit_place *)kit->places.items + i;
        TEXT(hint, 2 * PATH_MAX);
        if (place->mount != NULL)
            text_add(&hint, " (it was mounted as %s)", place->mount);
        if (!kit_unpack(place, kit->cluster, recovery->home, why))
            return false;
        if (strcmp(json_text(place->record, "kind"), place_kind_names[PLACE_SITE]) != 0)
            open_record(recovery, place->name, place->record, hint.bytes, true);
    }
    return true;
}

// An address replaces the one that the kit has for the same place.
bool recovery_open_given(struct recovery *recovery, struct text *why)
{
    const struct recovery_wish *wish = recovery->wish;
    STORE(store);
    if (!store_open(&store, why))
        return false;
    if (store.is_on_copy) {
        store_explain_copy(store.home->mount, why);
        return false;
    }
    text_copy(recovery->home, sizeof(recovery->home), store.home->mount);
    text_copy(recovery->store_id, sizeof(recovery->store_id), store.sign.store);
    bool is_open = store_check_all_usable(&store, why);
    for (size_t i = 0; is_open && i < wish->addresses.count; i++)
        is_open = open_address(recovery, wish->addresses.each[i], why);
    if (is_open && wish->kit != NULL)
        is_open = open_kit(recovery, why);
    if (is_open && recovery->sources == NULL)
        text_fail(why, CODE_NO_PLACE, "%s has no place for backups", wish->kit);
    return is_open && recovery->sources != NULL;
}

// --- the places of the settings ------------------------------------------------------------------

// After an earlier take-over, this cluster knows how the place is reached now.
static bool open_named(struct recovery *recovery, const char *name, struct json_object *record)
{
    RECORD(present);
    TEXT(ignored, 1); // the plan of the settings reads it again
    if (record_find(&present, &place_records, name, &ignored) && present.value != NULL &&
        (record == NULL ? json_string(present.value, "key") != NULL
                        : strncmp(json_text(record, "id"), json_text(present.value, "id"),
                                  SAME_ID_LENGTH) == 0))
        record = present.value;
    return open_record(recovery, name, record, "", false);
}

// The name of the place for backups that this entry of the settings is or uses, or "".
static void name_place(struct json_object *entry, char name[RECORD_KEY_BYTES])
{
    const struct record_kind *kind = record_kind_of_folder(json_text(entry, "kind"));
    struct json_object *value = json_object_object_get(entry, "value");
    bool is_place = kind == &place_records && *json_text(value, "id") != '\0';
    text_copy(name, RECORD_KEY_BYTES,
              is_place                      ? json_text(entry, "name")
              : kind == &backup_job_records ? json_text(value, "place")
                                            : "");
    name[strcspn(name, "/")] = '\0'; // a job's version follows
}

bool recovery_open_named(struct recovery *recovery)
{
    struct json_object *entries = json_object_object_get(recovery->manifest.settings, "settings");
    char name[RECORD_KEY_BYTES];
    bool has_new = false;
    for (size_t i = 0; i < json_length(entries); i++) {
        struct json_object *entry = json_at(entries, i);
        name_place(entry, name);
        if (*name != '\0' && record_kind_of_folder(json_text(entry, "kind")) == &place_records)
            has_new |= open_named(recovery, name, json_object_object_get(entry, "value"));
    }
    // What remains was left out of a share's settings.
    for (struct source *source = recovery->sources; source != NULL; source = source->next) {
        struct place *place = &source->repository.place;
        if (place->name[0] == '\0' && find(recovery, source->manifest.place, NULL) == NULL)
            text_copy(place->name, sizeof(place->name), source->manifest.place);
    }
    for (size_t i = 0; i < json_length(entries); i++) {
        name_place(json_at(entries, i), name);
        if (*name != '\0' && find(recovery, name, NULL) == NULL)
            has_new |= open_named(recovery, name, NULL);
    }
    return has_new;
}

static bool is_named(const struct recovery *recovery, const char *name)
{
    struct json_object *entries = json_object_object_get(recovery->manifest.settings, "settings");
    for (size_t i = 0; i < json_length(entries); i++) {
        char named[RECORD_KEY_BYTES];
        name_place(json_at(entries, i), named);
        if (strcmp(named, name) == 0)
            return true;
    }
    return false;
}

bool recovery_check_sources(const struct recovery *recovery, struct text *why)
{
    for (const struct source *source = recovery->sources; source != NULL; source = source->next) {
        const char *name = source->repository.place.name;
        if (source->problem == NULL || !(source->is_given || is_named(recovery, name)))
            continue;
        if (paths_have(&recovery->wish->lost, name))
            recovery_tell(recovery->wish->place.warn,
                          "the place %s was not compared, and may have newer backups", name);
        else
            text_fail(why, CODE_PLACE,
                      "%sthe place %s may have newer backups, but cannot be read: %s. If it is "
                      "lost, add --without %s",
                      why->length > 0 ? ". Also " : "", name, source->problem, name);
    }
    return why->length == 0;
}

// SPDX-License-Identifier: Apache-2.0
// Makes a catalog's entries from what the backups say of themselves.
#include <string.h>
#include <time.h>

#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/backup/series.h"

static struct json_object *backups_of(const struct series *series)
{
    return json_object_object_get(series->catalog, "backups");
}

static uint64_t time_of_id(const char *id)
{
    struct tm utc = {.tm_year = 0};
    return strptime(id, "%Y%m%dT%H%M%SZ", &utc) != NULL ? (uint64_t)timegm(&utc) : 0;
}

// `about` is NULL for a backup that cannot be read.
static struct json_object *make_entry(const char *id, struct json_object *about)
{
    static const char *const texts[] = {"snapshot", "since", "node", "excluded"};
    struct json_object *entry = json_object_new_object();
    json_add_text(entry, "id", id);
    json_add_number(entry, "number", json_number(about, "number"));
    json_add_number(entry, "time", time_of_id(id));
    if (json_number(about, "stamp") != 0)
        json_add_number(entry, "stamp", json_number(about, "stamp"));
    json_add_flag(entry, "full", about != NULL && *json_text(about, "since") == '\0');
    json_add_number(entry, "bytes", json_number(about, "bytes"));
    json_add_flag(entry, "crash_consistent",
                  strcmp(json_text(about, "crash_consistent"), "false") != 0);
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        if (*json_text(about, texts[i]) != '\0')
            json_add_text(entry, texts[i], json_text(about, texts[i]));
    }
    return entry;
}

static void strike_off(struct series *series, const char *backup)
{
    struct json_object *discard = json_object_object_get(series->catalog, "discard");
    struct json_object *given_up = json_object_object_get(series->catalog, "given_up");
    for (size_t i = json_length(discard); i-- > 0;) {
        if (strcmp(json_object_get_string(json_at(discard, i)), backup) == 0)
            json_object_array_del_idx(discard, i, 1);
    }
    if (json_object_is_type(given_up, json_type_object))
        json_object_object_del(given_up, backup);
}

bool series_append(struct series *series, const char *backup, struct text *why)
{
    CLEANUP_JSON struct json_object *about =
        series->repository->type->describe(series, backup, why);
    if (about == NULL)
        return false;
    json_object_array_add(backups_of(series), make_entry(backup, about));
    strike_off(series, backup);
    return true;
}

// --- the order -----------------------------------------------------------------------------------

// Clocks can be set back, so numbers count where both have one.
static bool is_earlier(struct json_object *one, struct json_object *other)
{
    uint64_t first = json_number(one, "number"), second = json_number(other, "number");
    if (first != 0 && second != 0 && first != second)
        return first < second;
    return json_number(one, "time") < json_number(other, "time");
}

static bool is_based_on(struct json_object *backup, struct json_object *base)
{
    const char *since = json_string(backup, "since");
    return since != NULL && strcmp(since, json_text(base, "snapshot")) == 0;
}

// Whether nothing may come between it and the one before. Release 0.3.0 has recorded no "since".
static bool is_joined(const struct series *series, size_t index)
{
    struct json_object *backup = series_at(series, index);
    return index > 0 && json_string(backup, "snapshot") != NULL && !json_flag(backup, "full") &&
           (json_string(backup, "since") == NULL ||
            is_based_on(backup, series_at(series, index - 1)));
}

static size_t find_position(const struct series *series, struct json_object *entry)
{
    size_t count = series_count(series), position = count;
    for (size_t i = count + 1; i-- > 0;) {
        if (is_joined(series, i))
            continue;
        if (i > 0 && is_based_on(entry, series_at(series, i - 1)))
            return i;
        if (i < count &&
            (is_earlier(entry, series_at(series, i)) || is_based_on(series_at(series, i), entry)))
            position = i;
    }
    return position;
}

static void insert(struct series *series, struct json_object *entry)
{
    size_t position = find_position(series, entry);
    for (size_t i = series_count(series); i > position; i--)
        json_object_array_put_idx(backups_of(series), i, json_object_get(series_at(series, i - 1)));
    json_object_array_put_idx(backups_of(series), position, json_object_get(entry));
}

// A base goes in before its increments.
static void insert_all(struct series *series, struct json_object *entries)
{
    while (json_length(entries) > 0) {
        size_t next = 0, count = json_length(entries);
        for (size_t i = 0, steps = 0; i < count && steps < count; i++) {
            if (is_based_on(json_at(entries, next), json_at(entries, i))) {
                next = i;
                i = 0;
                steps++;
            }
        }
        insert(series, json_at(entries, next));
        json_object_array_del_idx(entries, next, 1);
    }
}

// --- all of them ---------------------------------------------------------------------------------

static void name_series(const struct series *series, struct json_object *about)
{
    static const char *const names[] = {"job", "vm", "vm_id", "identity", "directory"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (json_string(about, names[i]) != NULL)
            json_add_text(series->catalog, names[i], json_text(about, names[i]));
    }
}

// A file that was copied here from another series is not the job's to delete.
static void find(struct series *series, const char *id, bool names_series,
                 struct json_object *entries)
{
    TEXT(problem, SERIES_WHY_BYTES);
    CLEANUP_JSON struct json_object *about =
        series->repository->type->describe(series, id, &problem);
    if (strcmp(json_text_or(about, "series", series->id), series->id) != 0 ||
        strcmp(json_text_or(about, "id", id), id) != 0)
        return;
    struct json_object *entry = make_entry(id, about);
    json_add_text(entry, "problem", about == NULL ? problem.bytes : NULL);
    json_object_array_add(entries, entry);
    series->found_count += about != NULL;
    if (names_series)
        name_series(series, about);
}

static bool was_continued_elsewhere(const struct series *series, const struct paths *ids)
{
    for (size_t i = 0; i < ids->count; i++) {
        TEXT(ignored, 1); // find says it
        CLEANUP_JSON struct json_object *about =
            series->repository->type->describe(series, ids->each[i], &ignored);
        if (json_number(about, "number") > json_number(series_newest(series), "number") &&
            !series_discards(series, ids->each[i]) &&
            series_index_of(series, ids->each[i]) == series_count(series))
            return true;
    }
    return false;
}

// A catalog on the volume is copied and set back with the LUN. The backup that was under way at
// that moment has been completed since, and a deletion may have been undone (rule 108).
static void drop_stale_discards(struct series *series, const struct paths *ids)
{
    const char *volume = series->repository->volume_uuid;
    if (*volume == '\0')
        return;
    if (strcmp(json_text_or(series->catalog, "volume", volume), volume) != 0 ||
        was_continued_elsewhere(series, ids)) {
        json_add_array(series->catalog, "discard");
        for (size_t i = 0; i < series_count(series); i++)
            json_object_object_del(series_at(series, i), "deleted");
    }
    json_add_text(series->catalog, "volume", volume);
}

// The server expires the backups of an append-only place, so one that has gone is not damaged.
static bool is_settled(const struct series *series, struct json_object *backup,
                       const struct paths *ids)
{
    return json_string(backup, "snapshot") != NULL && !json_flag(backup, "discarded") &&
           (!series->repository->place.append_only || paths_have(ids, json_text(backup, "id")));
}

static void check_bases(const struct series *series)
{
    for (size_t i = 0; i < series_count(series); i++) {
        struct json_object *backup = series_at(series, i);
        if (json_string(backup, "since") != NULL && !is_joined(series, i))
            json_add_text(backup, "problem", SERIES_NO_BASE);
    }
}

bool series_complete(struct series *series, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    CLEANUP_JSON struct json_object *known = json_object_new_object();
    CLEANUP_JSON struct json_object *deleted = json_object_new_object();
    CLEANUP_JSON struct json_object *entries = json_object_new_array();
    bool is_nameless = json_string(series->catalog, "vm") == NULL;
    if (!series->repository->type->list_backups(series, &ids, why))
        return false;
    drop_stale_discards(series, &ids);
    for (size_t i = series_count(series); i-- > 0;) {
        struct json_object *backup = series_at(series, i);
        json_add_number(deleted, json_text(backup, "id"), json_number(backup, "deleted"));
        if (is_settled(series, backup, &ids))
            json_add_flag(known, json_text(backup, "id"), true);
        else // it may be readable now
            json_object_array_del_idx(backups_of(series), i, 1);
    }
    for (size_t i = 0; i < ids.count; i++) {
        if (!json_flag(known, ids.each[i]) && !series_discards(series, ids.each[i]))
            find(series, ids.each[i], is_nameless, entries);
    }
    for (size_t i = 0; i < json_length(entries); i++) {
        uint64_t time = json_number(deleted, json_text(json_at(entries, i), "id"));
        if (time != 0)
            json_add_number(json_at(entries, i), "deleted", time);
    }
    insert_all(series, entries);
    check_bases(series);
    return true;
}

// --- what is discarded ---------------------------------------------------------------------------

// A stream gets its name when it is complete, but a snapshot of restic may lack bands.
static bool is_complete(const struct series *series, const char *backup)
{
    return json_flag(json_object_object_get(series->catalog, "given_up"), backup) ||
           (series->repository->type->has_chains &&
            (series->lock >= 0 || series->folder.descriptor < 0 ||
             !json_folder_is_locked(&series->folder, SERIES_LOCK)));
}

bool series_reveal(struct series *series, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    CLEANUP_JSON struct json_object *entries = json_object_new_array();
    bool is_nameless = json_string(series->catalog, "vm") == NULL;
    if (json_count(series->catalog, "discard") == 0)
        return true;
    if (!series->repository->type->list_backups(series, &ids, why))
        return false;
    for (size_t i = 0; i < ids.count; i++) {
        const char *id = ids.each[i];
        if (series_discards(series, id) && series_index_of(series, id) == series_count(series) &&
            is_complete(series, id))
            find(series, id, is_nameless, entries);
    }
    for (size_t i = 0; i < json_length(entries); i++)
        json_add_flag(json_at(entries, i), "discarded", true);
    insert_all(series, entries);
    check_bases(series);
    return true;
}

bool series_reclaim(struct series *series, const struct paths *backups, struct text *why)
{
    for (size_t i = 0; i < backups->count; i++)
        strike_off(series, backups->each[i]);
    return series_complete(series, why);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/recovery/generations.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/draft.h"
#include "base/host/node_name.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/siphash.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/backup/series.h"
#include "hypervisor/manage/backup/stamp.h"
#include "hypervisor/storage/restic/restic_reader.h"
#include "hypervisor/storage/restic/restic_snapshots.h"
#include "hypervisor/store/record_file.h"

#define FOLDER "settings"
#define MEMBER "manifest.json"

// Old ones are deleted several at a time, because that takes a start of restic.
enum { KEPT_MIN = 5, EXPIRED_MIN = 5, MANIFEST_BYTES_MAX = 32 << 20, DECIMAL = 10 };

void generations_release(struct generations *all)
{
    free(all->each);
}

void generation_digest(struct json_object *value, char digest[GENERATION_DIGEST_BYTES])
{
    const char *text = json_object_to_json_string_ext(value, JSON_C_TO_STRING_PLAIN);
    (void)snprintf(digest, GENERATION_DIGEST_BYTES, "%016" PRIx64,
                   siphash24((const uint8_t[16]){0}, text, strlen(text)));
}

// --- reading -------------------------------------------------------------------------------------

// Without `creates`, one that is missing stays closed.
static bool open_folder(const struct repository *repository, bool creates,
                        struct json_folder *folder, struct text *why)
{
    return (!creates && faccessat(repository->folder.descriptor, FOLDER, F_OK, 0) != 0 &&
            errno == ENOENT) ||
           json_folder_open(folder, &repository->folder, FOLDER, creates, why);
}

static struct json_object *load_file(const struct json_folder *folder, const char *name,
                                     bool *is_damaged, struct text *why)
{
    CLEANUP_JSON struct json_object *file = record_read(folder->descriptor, name);
    char checksum[GENERATION_DIGEST_BYTES];
    *is_damaged = file != NULL || errno == EBADMSG || errno == EPROTO || errno == ENOENT;
    if (file == NULL) {
        json_folder_fail(folder, name, why);
        return NULL;
    }
    generation_digest(json_object_object_get(file, "manifest"), checksum);
    if (strcmp(checksum, json_text(file, "checksum")) == 0)
        return json_object_get(file);
    text_fail(why, CODE_FILE, "%s/%s is damaged", folder->path, name);
    return NULL;
}

static struct json_object *load_snapshot(struct restic_reader *reader, const char *id,
                                         struct text *why)
{
    if (!restic_reader_open(reader, id, true, why))
        return NULL;
    uint64_t size = json_number(json_element(reader->manifest, "files", 0), "size");
    const struct backup_file file = {MEMBER, MIN(size, MANIFEST_BYTES_MAX)};
    CLEANUP_FREE char *bytes = memory_new(file.size + 1);
    for (size_t offset = 0, count; offset < file.size; offset += count) {
        count = restic_reader_read(reader, &file, offset, bytes + offset,
                                   MIN(BAND_BYTES - offset % BAND_BYTES, file.size - offset), why);
        if (count == 0)
            return NULL;
    }
    struct json_object *manifest = json_record_decode(bytes, file.size);
    if (manifest == NULL)
        text_fail(why, CODE_FILE, "restic cannot read its snapshot %.8s", id);
    return manifest;
}

struct json_object *generation_read(const struct generation *generation, bool *is_damaged,
                                    struct text *why)
{
    const struct repository *repository = generation->repository;
    JSON_FOLDER(folder);
    *is_damaged = false;
    if (repository->type == &restic_repository) {
        CLEANUP_READER struct restic_reader reader = {.restic = &repository->restic};
        struct json_object *manifest = load_snapshot(&reader, generation->file, why);
        *is_damaged = manifest == NULL && reader.has_found_damage;
        return manifest;
    }
    CLEANUP_JSON struct json_object *file =
        json_folder_open(&folder, &repository->folder, FOLDER, false, why)
            ? load_file(&folder, generation->file, is_damaged, why)
            : NULL;
    return json_object_get(json_object_object_get(file, "manifest"));
}

// --- listing -------------------------------------------------------------------------------------

// NULL unless `name` is CLUSTER.NUMBER.json, of a cluster that is wanted.
static struct generation *enter(struct generations *all, const char *cluster, const char *name,
                                const char *file)
{
    struct generation found = {.number = 0};
    char *ending;
    text_copy(found.cluster, sizeof(found.cluster), name);
    if (!persistent_id_parse(found.cluster, found.cluster) || name[PERSISTENT_ID_BYTES - 1] != '.')
        return NULL;
    found.number = strtoull(name + PERSISTENT_ID_BYTES, &ending, DECIMAL);
    if (strcmp(ending, ".json") != 0 || (*cluster != '\0' && strcmp(cluster, found.cluster) != 0))
        return NULL;
    text_copy(found.file, sizeof(found.file), file);
    all->each = memory_resize(all->each, all->count + 1, sizeof(*all->each));
    all->each[all->count] = found;
    return &all->each[all->count++];
}

static void decode(struct json_object *about, struct generation *generation)
{
    generation->time = json_number(about, "time");
    generation->stamp = stamp_of(about);
    generation->serial = json_number(about, "serial");
    text_copy(generation->step, sizeof(generation->step), json_text(about, "step"));
    text_copy(generation->lun, sizeof(generation->lun), json_text(about, "lun"));
    text_copy(generation->id, sizeof(generation->id), json_text(about, "restic_id"));
    text_copy(generation->node, sizeof(generation->node), json_text(about, "node"));
    text_copy(generation->digest, sizeof(generation->digest), json_text(about, "digest"));
    text_copy(generation->predecessors, sizeof(generation->predecessors),
              json_text(about, "predecessors"));
}

static bool list_files(const struct repository *repository, const char *cluster,
                       struct generations *all, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    JSON_FOLDER(folder);
    if (!open_folder(repository, false, &folder, why) ||
        (folder.descriptor >= 0 && !json_folder_list(&folder, &names, why)))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        struct generation *generation = enter(all, cluster, names.each[i], names.each[i]);
        bool is_damaged;
        TEXT(problem, SERIES_WHY_BYTES);
        if (generation == NULL)
            continue;
        CLEANUP_JSON struct json_object *file =
            load_file(&folder, names.each[i], &is_damaged, &problem);
        if (file == NULL && !is_damaged) {
            text_fail(why, problem.code, "%s", problem.bytes);
            return false;
        }
        decode(json_object_object_get(file, "about"), generation);
        char digest[GENERATION_DIGEST_BYTES];
        generation_digest(file, digest);
        text_copy(generation->id, sizeof(generation->id), file != NULL ? digest : "");
    }
    return true;
}

// Two jobs that run at once can use one number.
static int newest_first(const void *one, const void *other)
{
    const struct generation *a = one, *b = other;
    if (a->number != b->number)
        return a->number > b->number ? -1 : 1;
    return (a->time < b->time) - (a->time > b->time);
}

static void fill_gaps(struct generations *all, size_t index)
{
    struct generation *generation = &all->each[index];
    for (size_t i = index + 1; generation->step[0] == '\0' && i < all->count; i++) {
        if (strcmp(all->each[i].cluster, generation->cluster) != 0)
            continue;
        generation->serial = all->each[i].serial;
        generation->time = MAX(generation->time, all->each[i].time);
        generation->stamp = MAX(generation->stamp, all->each[i].stamp);
        return;
    }
}

bool generations_list(const struct repository *repository, const char *cluster,
                      struct generations *all, struct text *why)
{
    if (repository->type != &restic_repository && !list_files(repository, cluster, all, why))
        return false;
    for (size_t i = 0; i < json_length(repository->listed); i++) {
        struct json_object *about = json_at(repository->listed, i);
        struct generation *generation =
            enter(all, cluster, json_text(about, "settings"), json_text(about, "restic_id"));
        if (generation != NULL)
            decode(about, generation);
    }
    if (all->count > 0)
        qsort(all->each, all->count, sizeof(*all->each), newest_first);
    for (size_t i = all->count; i-- > 0;) {
        all->each[i].repository = repository;
        fill_gaps(all, i);
    }
    return true;
}

// --- adding --------------------------------------------------------------------------------------

static bool add_file(const struct repository *repository, struct json_object *about,
                     struct json_object *manifest, const struct paths *expired, struct text *why)
{
    CLEANUP_JSON struct json_object *file = json_folder_new_value();
    char checksum[GENERATION_DIGEST_BYTES];
    JSON_FOLDER(folder);
    generation_digest(manifest, checksum);
    json_add_text(file, "checksum", checksum);
    json_object_object_add(file, "about", json_object_get(about));
    json_object_object_add(file, "manifest", json_object_get(manifest));
    if (repository->place.append_only) // it cannot rename a file, or open an old one for a lock
        return open_folder(repository, true, &folder, why) &&
               json_folder_add(&folder, json_text(about, "settings"), file, why);
    CLEANUP_CLOSE int lock = open_folder(repository, true, &folder, why)
                                 ? json_folder_lock(&folder, "lock", true, why)
                                 : -1;
    if (lock < 0 || !json_folder_save(&folder, json_text(about, "settings"), file, why))
        return false;
    bool is_damaged;
    CLEANUP_JSON struct json_object *stored =
        load_file(&folder, json_text(about, "settings"), &is_damaged, why);
    TEXT(ignored, 1); // the next generation tries again
    for (size_t i = 0; stored != NULL && i < expired->count; i++)
        json_folder_remove(&folder, expired->each[i], &ignored);
    return stored != NULL;
}

static bool is_damaged(const struct repository *repository, const char *id)
{
    CLEANUP_READER struct restic_reader reader = {.restic = &repository->restic};
    TEXT(ignored, 1); // the reader tells damage from other failures
    CLEANUP_JSON struct json_object *manifest = load_snapshot(&reader, id, &ignored);
    return manifest == NULL && reader.has_found_damage;
}

// restic's pruning moves them into the packs of backups, and frees nothing while one is incomplete.
static void find_damaged(const struct repository *repository, const struct generations *own,
                         struct paths *ids)
{
    if (repository->type != &restic_repository || !repository->checks_old_data)
        return;
    for (size_t i = 0; i < own->count; i++) {
        if (is_damaged(repository, own->each[i].file))
            paths_add(ids, own->each[i].file);
    }
}

static bool add_snapshot(struct repository *repository, struct json_object *about,
                         struct json_object *manifest, const struct paths *expired,
                         struct text *why)
{
    size_t length;
    const char *text = json_record_encode(manifest, JSON_C_TO_STRING_NOSLASHESCAPE, &length);
    CLEANUP_CLOSE int file = text != NULL ? memfd_create(MEMBER, MFD_CLOEXEC) : -1;
    struct backup_member member = {MEMBER, file, length, .is_generated = true};
    const struct backup_contents contents = {.members = &member, .count = 1};
    CLEANUP_BANDS struct bands bands = {.count = 0};
    TEXT(ignored, 1); // the next generation tries again
    if (file < 0 || draft_write(file, text, member.size) != 0) {
        text_fail(why, CODE_HOST_RESOURCES, "cannot hold them in memory: %s", strerror(errno));
        return false;
    }
    if (!bands_plan(&bands, &contents, NULL, why) ||
        !restic_snapshots_add(&repository->restic, &bands, NULL, about, why))
        return false;
    // It can share its data with a damaged one.
    if (expired->count > 0 && is_damaged(repository, json_text(about, "restic_id"))) {
        text_fail(why, CODE_FILE, "their copy cannot be read; repair the repository with restic");
        return false;
    }
    restic_repository_forget(repository, expired, &ignored);
    return true;
}

// A run stores its generation after its backups, by the same clock.
static void keep_for_backup(const struct generations *own, uint64_t time, bool *is_kept)
{
    uint64_t next = UINT64_MAX;
    for (size_t i = 0; i < own->count; i++) {
        if (own->each[i].time > time)
            next = MIN(next, own->each[i].time);
    }
    for (size_t i = 0; i < own->count; i++)
        is_kept[i] |= own->each[i].time == time || own->each[i].time == next;
}

static bool keep_for_backups(struct repository *repository, const struct generations *own,
                             bool *is_kept, struct text *why)
{
    CLEANUP_PATHS struct paths ids = {.count = 0};
    if (!series_list(repository, &ids, why))
        return false;
    for (size_t i = 0; i < ids.count; i++) {
        SERIES(series);
        if (!series_open(&series, repository, ids.each[i], false, why))
            return false;
        for (size_t j = 0; j < series_count(&series); j++)
            keep_for_backup(own, json_number(series_at(&series, j), "time"), is_kept);
    }
    return true;
}

static void find_expired(struct repository *repository, const struct generations *own,
                         struct paths *expired)
{
    CLEANUP_FREE bool *is_kept = memory_new((own->count + 1) * sizeof(*is_kept));
    size_t count = 0;
    TEXT(ignored, 1); // all stay while a series cannot be read, which its own job reports
    if (own->count < KEPT_MIN + EXPIRED_MIN ||
        !keep_for_backups(repository, own, is_kept, &ignored))
        return;
    for (size_t i = KEPT_MIN - 1; i < own->count; i++)
        count += !is_kept[i];
    for (size_t i = KEPT_MIN - 1; count >= EXPIRED_MIN && i < own->count; i++) {
        if (!is_kept[i] && !paths_have(expired, own->each[i].file))
            paths_add(expired, own->each[i].file);
    }
}

bool generations_add(struct repository *repository, const struct generation *next,
                     struct json_object *manifest, struct text *why)
{
    CLEANUP_JSON struct json_object *about = json_object_new_object();
    CLEANUP_PATHS struct paths expired = {.count = 0};
    char node[HOST_NAME_MAX + 1];
    GENERATIONS(own);
    TEXT(name, NAME_MAX);
    if (!generations_list(repository, next->cluster, &own, why))
        return false;
    find_damaged(repository, &own, &expired);
    if (own.count > 0 && expired.count == 0 && strcmp(own.each[0].digest, next->digest) == 0)
        return true;
    text_add(&name, "%s.%" PRIu64 ".json", next->cluster, own.count > 0 ? own.each->number + 1 : 1);
    node_name_own(node);
    json_add_text(about, "settings", name.bytes);
    json_add_number(about, "time", clock_now_s(CLOCK_REALTIME));
    json_add_number(about, "stamp", stamp_next(0));
    json_add_text(about, "node", node);
    json_add_text(about, "digest", next->digest);
    json_add_text(about, "predecessors", next->predecessors);
    if (!lineage_advance(manifest, about, why))
        return false;
    find_expired(repository, &own, &expired);
    return repository->type == &restic_repository
               ? add_snapshot(repository, about, manifest, &expired, why)
               : add_file(repository, about, manifest, &expired, why);
}

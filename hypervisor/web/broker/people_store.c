// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/people_store.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/store/spared_file.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/places.h"
#include "hypervisor/web/broker/state.h"

#define FOLDER PLACES_PRIVATE "/people"
#define NAME   "people.json"
#define SIGN   "people-volume.json" // in PLACES_PRIVATE
#define COPY   STATE_LIB "/" NAME   // the record, with "volume"

enum { VERSION = 1, LOOKUP_MS = 2000, RESERVE_MS = 20000 };

static struct json_object *users_of(struct json_object *record)
{
    struct json_object *users = json_object_object_get(record, "users");
    return json_object_is_type(users, json_type_object) ? users : NULL;
}

static struct json_object *new_record(void)
{
    char id[ID_LENGTH + 1];
    struct json_object *record = json_object_new_object();
    state_random(id, ID_LENGTH);
    json_add_number(record, "version", VERSION);
    json_add_text(record, "id", id);
    json_add_number(record, "revision", 0);
    json_add_object(record, "users");
    return record;
}

// With "volume". NULL with errno; ENOENT if the volume has none.
static struct json_object *read_record(const char *volume)
{
    CLEANUP_CLOSE int folder = places_open_private(volume, FOLDER, false);
    CLEANUP_JSON struct json_object *record = folder >= 0 ? state_read_json(folder, NAME) : NULL;
    if (record == NULL)
        return NULL;
    if (member_number(record, "version") != VERSION || users_of(record) == NULL) {
        errno = EBADMSG;
        return NULL;
    }
    if (member_number(record, "revision") == 0 &&
        json_object_object_length(users_of(record)) == 0) {
        errno = ENOENT; // it only holds the space
        return NULL;
    }
    json_add_text(record, "volume", volume);
    return json_object_get(record);
}

static const char *explain(int error)
{
    return error == EBADMSG ? "it is damaged, or was written by a later release"
           : error == EPERM ? "only root may have write access to its directory"
                            : strerror(error);
}

// The file stays where this node has last seen it. One on another volume counts only if it is no
// older, so that an array's copy of the LUN cannot bring an earlier state back.
static struct json_object *search(const struct paths *volumes, struct json_object *copy,
                                  struct text *why)
{
    const char *home = json_text(copy, "volume");
    struct json_object *record = paths_have(volumes, home) ? read_record(home) : NULL;
    for (size_t i = 0; i < volumes->count && record == NULL; i++) {
        record = read_record(volumes->each[i]);
        if (record == NULL && errno != ENOENT && why->length == 0)
            text_add(why, "cannot read %s/" FOLDER "/" NAME ": %s", volumes->each[i],
                     explain(errno));
        if (record != NULL && member_number(record, "revision") < member_number(copy, "revision")) {
            json_object_put(record);
            record = NULL;
        }
    }
    return record;
}

// The volume of the file, as another volume names it. The caller's, or NULL.
static struct json_object *read_sign(const char *volume)
{
    CLEANUP_CLOSE int folder = places_open_private(volume, PLACES_PRIVATE, false);
    return folder >= 0 ? state_read_json(folder, SIGN) : NULL;
}

// For when none of `volumes` has the file. If a sign names another of them, it has been deleted.
static void check_signs(const struct paths *volumes, struct text *why)
{
    for (size_t i = 0; i < volumes->count && why->length == 0; i++) {
        CLEANUP_JSON struct json_object *sign = read_sign(volumes->each[i]);
        const char *home = json_text(sign, "volume");
        if (sign != NULL && (!paths_have(volumes, home) || strcmp(home, volumes->each[i]) == 0))
            text_add(why,
                     "the cluster's users are on the volume that other hosts have at %s; mount it "
                     "here, or if it is gone, delete %s/" PLACES_PRIVATE "/" SIGN,
                     home, volumes->each[i]);
    }
}

// A full or read-only volume gets its sign at a later call, if ever.
static void put_signs(const char *home)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    CLEANUP_JSON struct json_object *sign = json_object_new_object();
    TEXT(ignored, 1);
    json_add_number(sign, "version", VERSION);
    json_add_text(sign, "volume", home);
    places_usable_volumes(&volumes, &ignored);
    for (size_t i = 0; i < volumes.count; i++) {
        CLEANUP_JSON struct json_object *found = read_sign(volumes.each[i]);
        bool is_home = strcmp(volumes.each[i], home) == 0;
        if (is_home ? found == NULL : json_object_equal(found, sign))
            continue;
        CLEANUP_CLOSE int folder = places_open_private(volumes.each[i], PLACES_PRIVATE, true);
        if (folder >= 0 && is_home)
            unlinkat(folder, SIGN, 0);
        else if (folder >= 0)
            state_write_json(folder, SIGN, sign);
    }
}

// The record, or a new one if the cluster has none yet. NULL with a sentence in `why`.
static struct json_object *find(struct json_object *copy, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    TEXT(problem, 2 * PATH_MAX);
    places_usable_volumes(&volumes, &problem);
    struct json_object *record = search(&volumes, copy, &problem);
    if (record != NULL)
        return record;
    if (problem.length == 0 && copy != NULL)
        text_add(&problem,
                 "%s/" FOLDER "/" NAME " is missing; mount that volume, or delete " COPY
                 " on each host to begin without users",
                 json_text(copy, "volume"));
    check_signs(&volumes, &problem);
    if (problem.length > 0) {
        text_fail(why, problem.code, "%s", problem.bytes);
        return NULL;
    }
    record = new_record();
    json_add_text(record, "volume", volumes.each[0]);
    return record;
}

// A host that lacked the volume of the first file has begun a second, which no change reaches.
static bool check_single(struct json_object *record, struct text *why)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    TEXT(ignored, 1);
    places_usable_volumes(&volumes, &ignored);
    for (size_t i = 0; i < volumes.count && member_number(record, "revision") > 0; i++) {
        CLEANUP_JSON struct json_object *other = read_record(volumes.each[i]);
        if (other == NULL || strcmp(json_text(other, "id"), json_text(record, "id")) == 0)
            continue;
        text_add(why,
                 "%s and %s each have users of their own in " FOLDER "; remove one of the two "
                 "directories, and " COPY " on each host",
                 json_text(record, "volume"), volumes.each[i]);
        return false;
    }
    return true;
}

static struct json_object *look_up(const void *copy)
{
    TEXT(ignored, 1);
    return find((struct json_object *)copy, &ignored);
}

static void keep_copy(struct json_object *record)
{
    mkdir(STATE_LIB, 0700); // a command may run on a host that has never run the service
    state_write_json(AT_FDCWD, COPY, record);
}

struct json_object *people_store_read(bool *is_stale)
{
    CLEANUP_JSON struct json_object *copy = state_read_json(AT_FDCWD, COPY);
    // In a child, because a LUN can hang for seconds before the daemon reports it.
    CLEANUP_JSON struct json_object *record = background_run(look_up, copy, LOOKUP_MS);
    *is_stale = record == NULL;
    if (member_number(record, "revision") > 0 && !json_object_equal(record, copy))
        keep_copy(record);
    struct json_object *users = users_of(record != NULL ? record : copy);
    return users != NULL ? json_object_get(users) : json_object_new_object();
}

struct json_object *people_store_read_now(struct text *why)
{
    CLEANUP_JSON struct json_object *copy = state_read_json(AT_FDCWD, COPY);
    CLEANUP_JSON struct json_object *record = find(copy, why);
    return record != NULL && check_single(record, why) ? json_object_get(users_of(record)) : NULL;
}

// --- changing it ---------------------------------------------------------------------------------

static int fail(const struct people_store *store, struct text *why)
{
    int error = errno;
    text_add(why, "cannot change %s/" FOLDER "/" NAME ": %s", store->volume, explain(error));
    return error == ENOSPC ? 507 : 503;
}

int people_store_open(struct people_store *store, struct text *why)
{
    *store = (struct people_store){.folder = -1, .lock = -1};
    CLEANUP_JSON struct json_object *copy = state_read_json(AT_FDCWD, COPY);
    CLEANUP_JSON struct json_object *unlocked = find(copy, why);
    if (unlocked == NULL)
        return 503;
    text_copy(store->volume, sizeof(store->volume), json_text(unlocked, "volume"));
    store->folder = places_open_private(store->volume, FOLDER, true);
    if (store->folder >= 0)
        store->lock = openat(store->folder, "lock", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (store->lock < 0 || TEMP_FAILURE_RETRY(flock(store->lock, LOCK_EX)) != 0)
        return fail(store, why);
    store->record = read_record(store->volume);
    if (store->record == NULL && errno != ENOENT)
        return fail(store, why);
    if (store->record == NULL)
        store->record = new_record();
    store->users = users_of(store->record);
    return 0;
}

static bool write_record(struct people_store *store)
{
    json_object_object_del(store->record, "volume");
    CLEANUP_FREE char *text = members_to_text(store->record);
    const struct draft_content content = {text, strlen(text), 0600, .temporary = "." NAME};
    return spared_file_replace(store->folder, NAME, &content) == 0;
}

int people_store_commit(struct people_store *store, struct text *why)
{
    json_add_signed(store->record, "revision", member_number(store->record, "revision") + 1);
    if (!write_record(store))
        return fail(store, why);
    json_add_text(store->record, "volume", store->volume);
    keep_copy(store->record);
    if (member_number(store->record, "revision") == 1)
        put_signs(store->volume);
    return 0;
}

void people_store_close(struct people_store *store)
{
    json_object_put(store->record);
    cleanup_close_descriptor(&store->lock);
    cleanup_close_descriptor(&store->folder);
}

static struct json_object *reserve(const void *unused)
{
    struct people_store store;
    TEXT(ignored, 1);
    (void)unused;
    CLEANUP_JSON struct json_object *copy = state_read_json(AT_FDCWD, COPY);
    CLEANUP_JSON struct json_object *record = find(copy, &ignored);
    if (record == NULL)
        return NULL;
    if (member_number(record, "revision") > 0)
        put_signs(json_text(record, "volume"));
    CLEANUP_CLOSE int folder = places_open_private(json_text(record, "volume"), FOLDER, false);
    if (folder >= 0 && spared_file_has_spare(folder, NAME))
        return NULL;
    if (people_store_open(&store, &ignored) == 0)
        write_record(&store);
    people_store_close(&store);
    return NULL;
}

void people_store_reserve(void)
{
    json_object_put(background_run(reserve, NULL, RESERVE_MS));
}

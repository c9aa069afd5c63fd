// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/people_store.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/host/mount_type.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/host_records.h"
#include "hypervisor/store/home.h"
#include "hypervisor/store/host_copy.h"
#include "hypervisor/store/people_sign.h"
#include "hypervisor/store/record_volume.h"
#include "hypervisor/store/spared_file.h"
#include "hypervisor/store/store.h"

// In place of a copy, because an empty one would be the trace of lost users.
#define NO_USERS STATE_RUN "/no-users"

#define SILENT "a volume does not answer"

enum { LOOKUP_MS = 2000, PATIENT_LOOKUP_MS = 10000, RESERVE_MS = 20000 };

_Static_assert(USER_ID_BYTES == ID_LENGTH + 1, "an ID fits");

static const struct layout people_layout = LAYOUT(
    struct people, LAYOUT_MEMBER(struct people, id, LAYOUT_TEXT),
    LAYOUT_MEMBER(struct people, revision, LAYOUT_NUMBER, .is_required = true),
    LAYOUT_MEMBER(struct people, totp_required, LAYOUT_FLAG),
    LAYOUT_MEMBER(struct people, users, LAYOUT_MAP, .is_required = true, .item = &user_layout));

void people_release(struct people *people)
{
    layout_release(&people_layout, people);
}

struct user *people_get(const struct people *people, const char *name)
{
    for (size_t i = 0; i < people->users.count; i++) {
        if (strcmp(people_at(people, i)->name, name) == 0)
            return people_at(people, i);
    }
    return NULL;
}

// --- whether the record is the cluster's ---------------------------------------------------------

static bool check_none_elsewhere(struct text *why)
{
    STORE(store);
    return store_open(&store, why) && people_sign_check(&store, why);
}

// An array's copy of the LUN must not bring an earlier state back, nor another store other users.
static bool check_against_copy(const struct record *record, struct text *why)
{
    HOST_COPY(copy);
    host_copy_read(&people_records, &copy);
    if (copy.value == NULL)
        return record->value != NULL ||
               (host_copy_check(&people_records, &copy, why) && check_none_elsewhere(why));
    if (record->value == NULL) {
        text_fail(
            why, CODE_SETTINGS_AWAY,
            "%s/.lunvm/people/people.json is missing; mount that volume, or delete %s on each "
            "host to begin without users",
            copy.volume, people_records.host_copy);
        return false;
    }
    if (strcmp(json_text(record->value, "id"), json_text(copy.value, "id")) == 0)
        return json_number(record->value, "revision") >= json_number(copy.value, "revision") ||
               record_check_original(record, why);
    if (copy.store_id[0] != '\0' ? strcmp(copy.store_id, record->store_id) == 0
                                 : strcmp(copy.volume, record->volume) == 0)
        return true;
    text_fail(why, CODE_SETTINGS_AWAY,
              "%s has other users than this host knows from %s; mount that volume, or delete %s on "
              "each host to accept them",
              record->volume, copy.volume, people_records.host_copy);
    return false;
}

static bool decode(const struct record *record, struct people *people, struct text *why)
{
    people_release(people);
    return check_against_copy(record, why) &&
           (record->value == NULL || record_decode(record, &people_layout, people, why));
}

// A host that lacked the volume of the first list has begun a second, which no change reaches.
static bool check_single(const struct record *record, struct text *why)
{
    STORE(store);
    TEXT(ignored, 1); // a volume that fails must not prevent every login
    store_open(&store, &ignored);
    for (size_t i = 0; i < store.count && record->value != NULL; i++) {
        const struct store_volume *volume = &store.volumes[i];
        RECORD(other);
        if (!store_volume_counts(volume, record->kind) ||
            !record_find_on(&other, volume->mount, record->kind, record->name, &ignored) ||
            other.value == NULL || record_is_same(record, &other))
            continue;
        text_fail(why, CODE_SETTINGS,
                  "%s and %s each have users of their own in .lunvm/people; remove one of the two "
                  "directories, and %s on each host",
                  record->volume, volume->mount, people_records.host_copy);
        return false;
    }
    return true;
}

// --- reading -------------------------------------------------------------------------------------

static bool find(struct record *record, struct people *people, struct text *why)
{
    return record_find(record, &people_records, people_records.only_name, why) &&
           decode(record, people, why);
}

bool people_store_read_now(struct people *people, struct text *why)
{
    RECORD(record);
    return find(&record, people, why) && check_single(&record, why);
}

// {"copy": the packed record, or null if there are no users}, or {"doubt": ..., "code": ...}.
static struct json_object *look_up(const void *unused)
{
    struct json_object *answer = json_object_new_object();
    RECORD(record);
    PEOPLE(people);
    HOST_COPY(copy);
    TEXT(why, CALLER_DOUBT_BYTES);
    (void)unused;
    if (find(&record, &people, &why)) {
        host_copy_of(&record, &copy);
        json_object_object_add(answer, "copy", host_copy_pack(&copy));
    } else {
        json_add_text(answer, "doubt", why.bytes);
        json_add_signed(answer, "code", why.code);
    }
    return answer;
}

static enum people_source source_after(struct json_object *answer, bool has_copy)
{
    uint64_t code = json_number(answer, "code");
    if (!has_copy)
        return PEOPLE_UNKNOWN;
    return answer == NULL || code == CODE_VOLUME_UNAVAILABLE || code == CODE_SETTINGS_COPY
               ? PEOPLE_DELAYED
               : PEOPLE_OUTDATED;
}

// Without a list of its own, this host knows the cluster's only by the volume that has it.
static bool is_later(const struct host_copy *other, const struct people *people)
{
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    mount_type_list_volumes(&mounts);
    return json_number(other->value, "revision") > people->revision &&
           (people->id[0] != '\0' ? strcmp(json_text(other->value, "id"), people->id) == 0
                                  : paths_have(&mounts, other->volume));
}

// The host that has made a change has it in its copy at once.
static void take_latest_copy(struct people *people)
{
    static struct nodes nodes;
    struct json_object *answers[NODES_MAX];
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    json_add_text(request, "what", "users");
    json_add_text(request, "id", people->id);
    json_add_number(request, "revision", people->revision);
    uint64_t online = host_records_nodes(&nodes);
    host_records_ask_each(&nodes, online, request, answers);
    for (unsigned i = 0; i < NODES_MAX; i++) {
        CLEANUP_JSON struct json_object *answer = answers[i];
        HOST_COPY(other);
        PEOPLE(later);
        TEXT(ignored, 1); // that host reports its own copy
        host_copy_unpack(json_object_object_get(answer, "copy"), &other);
        if (other.value == NULL || !is_later(&other, people) ||
            !layout_read(&people_layout, other.value, &later, &ignored))
            continue;
        host_copy_keep(&people_records, &other);
        people_release(people);
        *people = later;
        later = (struct people){.revision = 0};
    }
}

void people_store_read(struct people *people, enum people_effort effort)
{
    HOST_COPY(copy);
    TEXT(ignored, 1); // a list that is invalid counts as unknown
    people_release(people);
    host_copy_read(&people_records, &copy);
    bool has_copy = copy.value != NULL ? layout_read(&people_layout, copy.value, people, &ignored)
                                       : !copy.is_unreadable && access(NO_USERS, F_OK) == 0;
    // In a child, because a LUN can hang for seconds before the daemon reports it.
    CLEANUP_JSON struct json_object *answer = background_run(
        look_up, NULL, has_copy && effort != PEOPLE_WAIT ? LOOKUP_MS : PATIENT_LOOKUP_MS);
    if (answer == NULL || json_string(answer, "doubt") != NULL) {
        if (has_copy && effort == PEOPLE_ASK_HOSTS)
            take_latest_copy(people);
        people->source = source_after(answer, has_copy);
        text_copy(people->doubt, sizeof(people->doubt), json_text_or(answer, "doubt", SILENT));
        return;
    }
    host_copy_unpack(json_object_object_get(answer, "copy"), &copy);
    if (copy.value == NULL) {
        people_release(people);
        if (!has_copy)
            state_write(AT_FDCWD, NO_USERS, "", 0);
        return;
    }
    unlink(NO_USERS);
    if (!host_copy_keep(&people_records, &copy))
        (void)snprintf(people->doubt, sizeof(people->doubt), "cannot write %s: %s",
                       people_records.host_copy, strerror(errno));
    if (!layout_read(&people_layout, copy.value, people, &ignored))
        people->source = PEOPLE_UNKNOWN;
}

// --- changing ------------------------------------------------------------------------------------

static int status_of(const struct text *why)
{
    return why->code == CODE_VOLUME_FULL ? 507 : 503;
}

int people_store_open(struct people_store *store, struct text *why)
{
    *store = (struct people_store){.record = {.folder.descriptor = -1, .lock = -1}};
    if (!record_take_any(&store->record, &people_records, people_records.only_name, why) ||
        !decode(&store->record, &store->people, why))
        return status_of(why);
    if (store->record.value == NULL)
        state_random(store->people.id, ID_LENGTH);
    return 0;
}

int people_store_commit(struct people_store *store, struct text *why)
{
    HOST_COPY(copy);
    store->people.revision++;
    if (!record_store(&store->record, &people_layout, &store->people, why))
        return status_of(why);
    host_copy_of(&store->record, &copy);
    host_copy_keep(&people_records, &copy);
    return 0;
}

void people_store_close(struct people_store *store)
{
    people_release(&store->people);
    record_close(&store->record);
}

static bool take_space(struct text *why)
{
    struct people_store store;
    RECORD(record);
    PEOPLE(people);
    TEXT(ignored, 1);     // the next step reports what matters here
    store_tend(&ignored); // the host's service reports what is wrong with the store
    if (!find(&record, &people, why))
        return false;
    if (spared_file_has_spare(record.folder.descriptor, record_own_file(&record).name))
        return true;
    bool is_done = people_store_open(&store, why) == 0 &&
                   record_store(&store.record, &people_layout, &store.people, why);
    people_store_close(&store);
    return is_done;
}

static struct json_object *reserve(const void *unused)
{
    TEXT(why, CALLER_DOUBT_BYTES);
    (void)unused;
    take_space(&why);
    return json_object_new_string(why.bytes);
}

bool people_store_reserve(struct text *why)
{
    CLEANUP_JSON struct json_object *problem = background_run(reserve, NULL, RESERVE_MS);
    text_add(why, "%s", problem != NULL ? json_object_get_string(problem) : SILENT);
    return why->length == 0;
}

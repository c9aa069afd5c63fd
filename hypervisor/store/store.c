// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/store.h"

#include <stdlib.h>
#include <string.h>

#include "base/host/mount_type.h"
#include "base/json.h"
#include "base/memory.h"
#include "fs/protocol/mount_health.h"
#include "fs/protocol/run_lock.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/record_volume.h"

enum { OPTIONS_BYTES = 1100 };

void store_close(struct store *store)
{
    for (size_t i = 0; i < store->count; i++)
        sign_release(&store->volumes[i].sign);
    sign_release(&store->sign);
    free(store->volumes);
    *store = (struct store){.count = 0};
}

struct store_volume *store_find_volume(const struct store *store, const char *name)
{
    for (size_t i = 0; i < store->count && *name != '\0'; i++) {
        if (strcmp(store->volumes[i].mount, name) == 0 || strcmp(store->volumes[i].uuid, name) == 0)
            return &store->volumes[i];
    }
    return NULL;
}

bool store_volume_counts(const struct store_volume *volume, const struct record_kind *kind)
{
    return volume->role == STORE_MEMBER || volume->role == STORE_FOREIGN ||
           (volume->role == STORE_SUPERSEDED && kind->stays_on_volume);
}

// --- one volume ----------------------------------------------------------------------------------

void store_facts_release(struct store_facts *facts)
{
    paths_deinit(&facts->hosts);
}

bool store_ask(const struct store_volume *volume, struct store_facts *facts)
{
    CLEANUP_JSON struct json_object *info = mount_health_ask(volume->mount, "info", NULL);
    CLEANUP_JSON struct json_object *nodes = mount_health_ask(volume->mount, "nodes", NULL);
    TEXT(options, OPTIONS_BYTES);
    text_add(&options, ",%s,", json_text(info, "options"));
    text_copy(facts->format_id, sizeof(facts->format_id), json_text(info, "format_id"));
    facts->is_copy = json_flag(info, "is_copy");
    facts->is_local = strstr(options.bytes, ",local,") != NULL;
    facts->is_read_only = strstr(options.bytes, ",ro,") != NULL;
    for (unsigned i = 0; i < json_count(nodes, "nodes"); i++) {
        if (json_flag(json_element(nodes, "nodes", i), "member"))
            paths_add(&facts->hosts, json_text(json_element(nodes, "nodes", i), "name"));
    }
    return info != NULL && nodes != NULL;
}

bool store_volume_is_signed(const struct store_volume *volume)
{
    return volume->sign.store[0] != '\0';
}

bool store_volume_is_unadopted(const struct store_volume *volume)
{
    return volume->is_on_other_lun || (volume->is_copy && !store_volume_is_signed(volume));
}

bool store_volume_names_itself(const struct store_volume *volume)
{
    return store_volume_is_signed(volume) && strcmp(volume->sign.home, volume->sign.volume) == 0;
}

bool store_volume_has_settings(const struct store_volume *volume)
{
    const struct record_kind *kind;
    TEXT(ignored, 1); // a doubt counts as settings
    return !record_find_setting_on(volume->mount, &kind, &ignored) || kind != NULL;
}

static bool refuse_volume(const struct store_volume *volume, const char *cause, struct text *why)
{
    text_fail(why, CODE_VOLUME_UNAVAILABLE, "this node cannot use %s now: %s", volume->mount,
              cause);
    return false;
}

// A copy of a volume of release 0.3.0 has no sign that could give it away.
static bool examine(struct store_volume *volume, struct text *why)
{
    STORE_FACTS(facts);
    struct mount_health health;
    struct text text;
    uint8_t uuid[16];
    text_init(&text, volume->uuid, sizeof(volume->uuid));
    if (run_lock_find(volume->mount, uuid))
        text_add_uuid(&text, uuid);
    mount_health_read(volume->mount, &health);
    if (health.state != MOUNT_RUNNING || text.length == 0)
        return refuse_volume(
            volume, health.reason[0] != '\0' ? health.reason : mount_state_name(health.state), why);
    volume->is_on_other_lun = health.is_unadopted;
    if (!sign_read(volume->mount, &volume->sign, why))
        return false;
    if (!store_volume_is_signed(volume) && !store_ask(volume, &facts))
        return refuse_volume(volume, "its daemon does not answer", why);
    volume->is_copy = store_volume_is_signed(volume)
                          ? strcmp(volume->sign.volume, volume->uuid) != 0
                          : facts.is_copy && store_volume_has_settings(volume);
    return true;
}

static void survey(struct store *store)
{
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    mount_type_list_volumes(&mounts);
    if (mounts.count == 0)
        return;
    paths_sort(&mounts);
    store->volumes = memory_new(mounts.count * sizeof(store->volumes[0]));
    store->count = mounts.count;
    for (size_t i = 0; i < store->count; i++) {
        struct store_volume *volume = &store->volumes[i];
        struct text problem;
        text_init(&problem, volume->problem, sizeof(volume->problem));
        text_copy(volume->mount, sizeof(volume->mount), mounts.each[i]);
        volume->role = !examine(volume, &problem) ? STORE_UNUSABLE
                       : volume->is_copy          ? STORE_COPY
                                                  : STORE_MEMBER;
        volume->problem_code = problem.code;
    }
}

// --- copies --------------------------------------------------------------------------------------

bool store_volumes_are_related(const struct store_volume *one, const struct store_volume *other)
{
    STORE_FACTS(first);
    STORE_FACTS(second);
    return !store_ask(one, &first) || !store_ask(other, &second) ||
           strcmp(first.format_id, second.format_id) == 0;
}

// An unusable volume may be the original.
static bool has_only_copies(const struct store *store)
{
    const struct store_volume *copy = NULL;
    for (size_t i = 0; i < store->count && copy == NULL; i++)
        copy = store->volumes[i].role == STORE_COPY ? &store->volumes[i] : NULL;
    for (size_t i = 0; i < store->count && copy != NULL; i++) {
        const struct store_volume *volume = &store->volumes[i];
        if (volume->role != STORE_COPY &&
            (volume->role == STORE_UNUSABLE || store_volume_is_signed(volume) ||
             store_volume_has_settings(volume) || store_volumes_are_related(volume, copy)))
            return false;
    }
    return copy != NULL;
}

// Signs name the originals, which their copies stand for on a host that has only copies.
static struct store_volume *find_named(const struct store *store, const char *uuid)
{
    for (size_t i = 0; i < store->count && store->is_on_copy; i++) {
        if (strcmp(store->volumes[i].sign.volume, uuid) == 0)
            return &store->volumes[i];
    }
    return store->is_on_copy ? NULL : store_find_volume(store, uuid);
}

// --- the home ------------------------------------------------------------------------------------

// Of two stores, the one whose home is here and has settings counts, or else the older.
static unsigned rank_store(const struct store *store, const struct sign *sign)
{
    const struct store_volume *home = find_named(store, sign->home);
    return home == NULL                                                      ? 1
           : home->role == STORE_UNUSABLE || store_volume_has_settings(home) ? 2
                                                                             : 0;
}

static bool overrules(const struct store *store, const struct sign *one, const struct sign *other)
{
    if (strcmp(one->store, other->store) == 0)
        return one->epoch > other->epoch;
    unsigned first = rank_store(store, one), second = rank_store(store, other);
    return first != second ? first > second : one->founded_ms < other->founded_ms;
}

static const struct sign *find_latest_sign(const struct store *store)
{
    const struct sign *latest = NULL;
    for (size_t i = 0; i < store->count; i++) {
        const struct store_volume *volume = &store->volumes[i];
        if (volume->role == STORE_MEMBER && store_volume_is_signed(volume) &&
            (latest == NULL || overrules(store, &volume->sign, latest)))
            latest = &volume->sign;
    }
    return latest;
}

// The first home is a volume that most hosts have, and of those the one with the most to move.
static unsigned rank_volume(const struct store *store, const struct store_volume *volume)
{
    STORE_FACTS(facts);
    CLEANUP_PATHS struct paths people = {.count = 0};
    TEXT(ignored, 1); // any volume is a valid home
    if (store->is_on_copy && !volume->is_copy)
        return 0;
    store_ask(volume, &facts);
    record_list_on(volume->mount, &people_records, &people, &ignored);
    size_t reach = facts.is_read_only || facts.is_copy ? 0
                   : facts.is_local                    ? 1
                                                       : 2 + facts.hosts.count;
    return 1 + 4 * (unsigned)reach + 2 * (people.count > 0) + store_volume_has_settings(volume);
}

struct store_volume *store_find_best(const struct store *store, const struct store_volume *except)
{
    struct store_volume *best = NULL;
    unsigned best_rank = 0;
    for (size_t i = 0; i < store->count; i++) {
        struct store_volume *volume = &store->volumes[i];
        if (volume->role != STORE_MEMBER || volume == except)
            continue;
        unsigned rank = store->count > 1 ? rank_volume(store, volume) : 1;
        if (rank > best_rank) {
            best = volume;
            best_rank = rank;
        }
    }
    return best;
}

bool store_check_usable(const struct store_volume *volume, struct text *why)
{
    if (volume->role == STORE_UNUSABLE)
        text_fail(why, volume->problem_code, "%s", volume->problem);
    return volume->role != STORE_UNUSABLE;
}

bool store_check_all_usable(const struct store *store, struct text *why)
{
    for (size_t i = 0; i < store->count; i++) {
        if (!store_check_usable(&store->volumes[i], why))
            return false;
    }
    return true;
}

// Without a sign, any volume may have the records.
static bool choose_home(struct store *store, struct text *why)
{
    if (!store_check_all_usable(store, why))
        return false;
    store->home = store_find_best(store, NULL);
    if (store->home == NULL)
        text_fail(why, CODE_NO_VOLUME, "no lunfs volume is mounted on this node");
    return store->home != NULL;
}

static bool check_reachable(const struct store *store, const char *uuid, struct text *why)
{
    const struct store_volume *volume = find_named(store, uuid);
    if (volume != NULL)
        return store_check_usable(volume, why);
    if (strcmp(uuid, store->sign.home) == 0)
        text_fail(why, CODE_SETTINGS_AWAY,
                  "the cluster's settings and users are on the volume that other hosts have at %s "
                  "(UUID %s)",
                  store->sign.home_mount, uuid);
    else
        text_fail(why, CODE_SETTINGS_AWAY,
                  "some of the cluster's settings are still on the volume with the UUID %s", uuid);
    text_add(why, "; mount it on this host, or if it is lost, see `lunvm settings %s --help`",
             store->is_on_copy ? "adopt" : "reset");
    return false;
}

static enum store_role find_role(const struct store *store, const struct store_volume *home,
                                 const struct store_volume *volume)
{
    if (volume->role != STORE_MEMBER || !store_volume_is_signed(volume) || volume == home)
        return volume->role;
    if (strcmp(volume->sign.store, store->sign.store) != 0)
        return store_volume_has_settings(volume) || rank_store(store, &volume->sign) > 0
                   ? STORE_FOREIGN
                   : STORE_MEMBER;
    return store_volume_names_itself(volume) &&
                   !paths_have(&home->sign.sources, volume->sign.volume)
               ? STORE_SUPERSEDED
               : STORE_MEMBER;
}

static bool follow_sign(struct store *store, struct text *why)
{
    if (!check_reachable(store, store->sign.home, why))
        return false;
    struct store_volume *home = find_named(store, store->sign.home);
    for (size_t i = 0; i < home->sign.sources.count; i++) {
        if (!check_reachable(store, home->sign.sources.each[i], why))
            return false;
    }
    for (size_t i = 0; i < store->count; i++)
        store->volumes[i].role = find_role(store, home, &store->volumes[i]);
    store->home = home;
    return true;
}

static void put_home_first(struct store *store)
{
    struct store_volume home = *store->home;
    memmove(store->volumes + 1, store->volumes,
            (size_t)(store->home - store->volumes) * sizeof(home));
    store->volumes[0] = home;
    store->home = store->volumes;
}

bool store_open(struct store *store, struct text *why)
{
    store_close(store);
    survey(store);
    store->is_on_copy = has_only_copies(store);
    for (size_t i = 0; i < store->count && store->is_on_copy; i++)
        store->volumes[i].role = STORE_MEMBER;
    const struct sign *latest = find_latest_sign(store);
    if (latest != NULL)
        sign_copy(&store->sign, latest);
    if (!(latest != NULL ? follow_sign(store, why) : choose_home(store, why)))
        return false;
    put_home_first(store);
    store->is_on_copy |= store->home->is_on_other_lun;
    return true;
}

// --- for health ----------------------------------------------------------------------------------

void store_explain_copy(const char *mount, struct text *why)
{
    text_fail(why, CODE_SETTINGS_COPY,
              "%s is a copy of a volume, so its backup jobs, alerts and recovery plans are not "
              "carried out; see `lunvm settings adopt --help`",
              mount);
}

enum store_state store_open_with_condition(struct store *store, struct text *sentence)
{
    if (!store_open(store, sentence))
        return store->count == 0 ? STORE_NO_VOLUME : STORE_OUT_OF_REACH;
    for (size_t i = 0; i < store->count; i++) {
        const char *mount = store->volumes[i].mount;
        if (!store_volume_is_unadopted(&store->volumes[i]))
            continue;
        if (store->volumes[i].is_on_other_lun)
            text_fail(sentence, CODE_SETTINGS_COPY,
                      "the jobs and recovery plans of %s are not carried out, because it is "
                      "mounted from a copy of its LUN; if that replaces the original, run `lunvm "
                      "settings adopt %s`",
                      mount, mount);
        else
            text_fail(
                sentence, CODE_SETTINGS_COPY,
                "the backup jobs and recovery plans of %s are not carried out, because `lunfs "
                "uuid --new` has marked it as a copy; if it is in production, run `lunvm "
                "settings adopt %s`, and for a test copy add --separate",
                mount, mount);
        return STORE_UNADOPTED;
    }
    if (store->is_on_copy) {
        store_explain_copy(store->home->mount, sentence);
        return STORE_ON_COPY;
    }
    for (size_t i = 0; i < store->count; i++) {
        if (store->volumes[i].role != STORE_FOREIGN)
            continue;
        text_fail(sentence, CODE_SETTINGS,
                  "%s names another home for the cluster's settings than %s; if it belongs to this "
                  "cluster, run `lunvm settings move %s`",
                  store->volumes[i].mount, store->home->mount, store->home->mount);
        return STORE_DIVIDED;
    }
    return STORE_READY;
}

enum store_state store_condition(struct text *sentence)
{
    STORE(store);
    return store_open_with_condition(&store, sentence);
}

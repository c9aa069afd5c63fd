// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/home.h"

#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/archive.h"
#include "hypervisor/store/gather.h"
#include "hypervisor/store/record_volume.h"
#include "hypervisor/store/store.h"

enum { LOCK_TRIES = 5, MOVE_PATIENCE_MS = 5000 };

struct store_volume *store_need_volume(const struct store *store, const char *mount,
                                       struct text *why)
{
    struct store_volume *volume = store_find_volume(store, mount);
    CLEANUP_FREE char *real = volume == NULL ? realpath(mount, NULL) : NULL;
    if (real != NULL)
        volume = store_find_volume(store, real);
    if (volume == NULL)
        text_fail(why, CODE_NO_VOLUME, "%s: no lunfs volume is mounted there on this host", mount);
    return volume != NULL && store_check_usable(volume, why) ? volume : NULL;
}

// --- signs ---------------------------------------------------------------------------------------

void store_make_sign(struct sign *sign)
{
    sign_release(sign);
    persistent_id_make(sign->store);
    sign->founded_ms = clock_now_ms(CLOCK_REALTIME);
    sign->epoch = 1;
}

// A volume must not name a home that its other hosts cannot mount.
static bool can_follow(const struct store_volume *volume, const struct store_volume *home)
{
    STORE_FACTS(own);
    STORE_FACTS(of_home);
    return store_ask(volume, &own) && store_ask(home, &of_home) && !own.is_read_only &&
           (own.is_local || !of_home.is_local);
}

// Every host will need a source, so one that only this host has is none.
static bool is_source(const struct store *store, const struct store_volume *volume,
                      const struct store_volume *home, const struct sign *sign)
{
    STORE_FACTS(own);
    STORE_FACTS(of_home);
    bool is_signed = store_volume_is_signed(volume);
    if (volume == home || volume->role != STORE_MEMBER || volume->is_copy ||
        (is_signed && strcmp(volume->sign.store, sign->store) != 0))
        return false;
    if (is_signed && (volume == store->home || store_volume_names_itself(volume)))
        return true;
    return gather_is_needed(volume->mount) && store_ask(volume, &own) &&
           store_ask(home, &of_home) && !own.is_read_only && own.is_local == of_home.is_local;
}

bool store_claim(const struct store *store, const struct store_volume *home, struct sign *sign,
                 struct text *why)
{
    text_copy(sign->home, sizeof(sign->home), home->uuid);
    text_copy(sign->volume, sizeof(sign->volume), home->uuid);
    text_copy(sign->home_mount, sizeof(sign->home_mount), home->mount);
    for (size_t i = 0; i < store->count; i++) {
        if (is_source(store, &store->volumes[i], home, sign))
            paths_add(&sign->sources, store->volumes[i].uuid);
    }
    return sign_write(home->mount, sign, why);
}

bool store_sign_member(const struct store_volume *volume, const struct sign *of_store,
                       struct text *why)
{
    SIGN(sign);
    sign_copy(&sign, of_store);
    text_copy(sign.volume, sizeof(sign.volume), volume->uuid);
    return sign_write(volume->mount, &sign, why);
}

static bool has_latest_sign(const struct store *store, const struct store_volume *volume)
{
    return store_volume_is_signed(volume) && strcmp(volume->sign.store, store->sign.store) == 0 &&
           volume->sign.epoch == store->sign.epoch &&
           strcmp(volume->sign.home, store->sign.home) == 0;
}

// Opens the store under the lock of its home's sign, and returns that. Negative on failure.
static int open_locked(struct store *store, struct text *why)
{
    char locked[SIGN_UUID_BYTES] = "";
    CLEANUP_CLOSE int lock = -1;
    for (int i = 0; i < LOCK_TRIES; i++) {
        if (!store_open(store, why))
            return -1;
        if (store->is_on_copy) {
            store_explain_copy(store->home->mount, why);
            return -1;
        }
        if (strcmp(store->home->uuid, locked) == 0) {
            int held = lock;
            lock = -1;
            return held;
        }
        cleanup_close_descriptor(&lock);
        lock = sign_lock(store->home->mount, why);
        if (lock < 0)
            return -1;
        text_copy(locked, sizeof(locked), store->home->uuid);
    }
    text_fail(why, CODE_BUSY, "the cluster's settings are being moved; try again");
    return -1;
}

// --- keeping order -------------------------------------------------------------------------------

static bool needs_work(const struct store *store, const struct store_volume *volume)
{
    if (volume == store->home)
        return !has_latest_sign(store, volume) || volume->sign.sources.count > 0;
    return (volume->role == STORE_SUPERSEDED ||
            (volume->role == STORE_MEMBER &&
             (!has_latest_sign(store, volume) || gather_is_needed(volume->mount)))) &&
           can_follow(volume, store->home);
}

static bool found_home(struct store *store, struct text *why)
{
    SIGN(sign);
    if (has_latest_sign(store, store->home))
        return true;
    if (store->sign.store[0] == '\0')
        store_make_sign(&sign);
    else
        sign_copy(&sign, &store->sign);
    return store_claim(store, store->home, &sign, why) && store_open(store, why);
}

// The sign comes first: a host that has only this volume must not find it empty.
static bool take_over(const struct store *store, const struct store_volume *volume,
                      unsigned patience_ms, struct text *why)
{
    return (volume->role != STORE_SUPERSEDED ||
            archive_set_aside(volume->mount, ARCHIVE_OF_HOME, why)) &&
           (has_latest_sign(store, volume) || store_sign_member(volume, &store->sign, why)) &&
           gather_volume(volume->mount, store->home->mount, patience_ms, why);
}

// Under the lock. One volume's failure does not stop the others.
static bool put_in_order(struct store *store, unsigned patience_ms, struct text *why)
{
    SIGN(sign);
    TEXT(ignored, 1); // `why` has the first failure
    bool is_whole = true;
    if (!found_home(store, why))
        return false;
    const struct sign *stored = &store->home->sign;
    sign_copy(&sign, stored);
    for (size_t i = 1; i < store->count; i++) {
        const struct store_volume *volume = &store->volumes[i];
        bool is_source = paths_have(&stored->sources, volume->uuid);
        if ((!is_source && !needs_work(store, volume)) ||
            take_over(store, volume, patience_ms, is_whole ? why : &ignored))
            continue;
        is_whole = false;
        if (is_source)
            paths_add(&sign.sources, volume->uuid);
    }
    return (sign.sources.count == stored->sources.count ||
            sign_write(store->home->mount, &sign, is_whole ? why : &ignored)) &&
           is_whole;
}

bool store_tend(struct text *why)
{
    STORE(store);
    bool has_work = false;
    if (!store_open(&store, why))
        return false;
    if (store.is_on_copy)
        return true;
    for (size_t i = 0; i < store.count && !has_work; i++)
        has_work = needs_work(&store, &store.volumes[i]);
    if (!has_work)
        return true;
    CLEANUP_CLOSE int lock = open_locked(&store, why);
    return lock >= 0 && put_in_order(&store, 0, why);
}

// --- moving --------------------------------------------------------------------------------------

static bool check_hosts(const struct store_volume *home, const struct store_volume *target,
                        struct text *why)
{
    STORE_FACTS(present);
    STORE_FACTS(future);
    const char *host = NULL;
    if (!store_ask(home, &present) || !store_ask(target, &future)) {
        text_fail(why, CODE_VOLUME_UNAVAILABLE, "the daemon of %s or %s does not answer",
                  home->mount, target->mount);
        return false;
    }
    for (size_t i = 0; i < present.hosts.count && !present.is_local; i++) {
        if (!paths_have(&future.hosts, present.hosts.each[i]))
            host = present.hosts.each[i];
    }
    if (future.is_local && !present.is_local)
        text_fail(why, CODE_SETTINGS,
                  "%s is mounted with the option local, so no other host could reach the "
                  "cluster's settings there",
                  target->mount);
    else if (host != NULL)
        text_fail(why, CODE_SETTINGS,
                  "%s has not mounted %s, and would lose the cluster's settings; mount it there",
                  host, target->mount);
    else
        return true;
    return false;
}

// A second list of users could not follow, and the old home could never be given up.
static bool check_users(const struct store_volume *home, const struct store_volume *target,
                        struct text *why)
{
    const struct record_kind *kind = &people_records;
    RECORD(ours);
    RECORD(theirs);
    if (!record_find_on(&ours, home->mount, kind, kind->only_name, why) ||
        !record_find_on(&theirs, target->mount, kind, kind->only_name, why))
        return false;
    if (ours.value == NULL || theirs.value == NULL || record_is_same(&ours, &theirs))
        return true;
    text_fail(why, CODE_SETTINGS, "%s and %s each have a %s of their own; remove one of the two",
              ours.folder.path, theirs.folder.path, kind->noun);
    return false;
}

static bool claim_foreign(struct store *store, struct text *why)
{
    for (size_t i = 1; i < store->count; i++) {
        const struct store_volume *volume = &store->volumes[i];
        if (volume->role == STORE_FOREIGN && (!check_users(store->home, volume, why) ||
                                              !store_sign_member(volume, &store->sign, why)))
            return false;
    }
    return store_open(store, why);
}

static bool check_target(const struct store *store, const struct store_volume *target,
                         bool is_forced, struct text *why)
{
    if (target->is_copy) {
        text_fail(why, CODE_SETTINGS_COPY,
                  "%s is a copy of a volume; see `lunvm settings adopt --help`", target->mount);
        return false;
    }
    return target == store->home || ((is_forced || check_hosts(store->home, target, why)) &&
                                     check_users(store->home, target, why));
}

static bool change_home(struct store *store, const struct store_volume *target, struct text *why)
{
    SIGN(sign);
    TEXT(problem, STORE_WHY_BYTES);
    CLEANUP_CLOSE int lock = sign_lock(target->mount, why);
    sign_copy(&sign, &store->sign);
    sign.epoch++;
    if (lock < 0 ||
        (target->role == STORE_SUPERSEDED &&
         !archive_set_aside(target->mount, ARCHIVE_OF_HOME, why)) ||
        !store_claim(store, target, &sign, why) || !store_open(store, why))
        return false;
    if (put_in_order(store, MOVE_PATIENCE_MS, &problem))
        return true;
    text_fail(why, problem.code,
              "%s is the home of the settings now, but some have not arrived: %s. Keep all "
              "volumes mounted, and repeat this command",
              store->home->mount, problem.bytes);
    return false;
}

static bool move(const char *mount, bool is_forced, bool claims_foreign, struct text *why)
{
    STORE(store);
    CLEANUP_CLOSE int lock = open_locked(&store, why);
    const struct store_volume *target = lock >= 0 ? store_need_volume(&store, mount, why) : NULL;
    if (target == NULL || !check_target(&store, target, is_forced, why) ||
        !found_home(&store, why) || (claims_foreign && !claim_foreign(&store, why)))
        return false;
    target = store_need_volume(&store, mount, why);
    return target != NULL && (target == store.home ? put_in_order(&store, MOVE_PATIENCE_MS, why)
                                                   : change_home(&store, target, why));
}

bool store_move(const char *mount, bool is_forced, struct text *why)
{
    return move(mount, is_forced, true, why);
}

// --- giving a volume up --------------------------------------------------------------------------

static bool check_bare(const char *mount, struct text *why)
{
    const struct record_kind *kind;
    if (!record_find_setting_on(mount, &kind, why))
        return false;
    if (kind != NULL)
        text_fail(why, CODE_SETTINGS, "%s still has a %s of the cluster's settings (see `%s`)",
                  mount, kind->noun, kind->list);
    return kind == NULL;
}

bool store_leave(const char *mount, const char *successor, char new_home[PATH_MAX],
                 struct text *why)
{
    STORE(store);
    TEXT(problem, STORE_WHY_BYTES);
    bool is_open = store_open(&store, &problem);
    const struct store_volume *volume = store_find_volume(&store, mount);
    new_home[0] = '\0';
    if (volume != NULL && volume->is_copy)
        return true;
    if (!is_open) {
        text_fail(why, problem.code, "%s", problem.bytes);
        return false;
    }
    if (volume == NULL || volume->role == STORE_UNUSABLE)
        return true; // it is neither the home nor a source
    const struct store_volume *heir = volume != store.home ? store.home
                                      : successor != NULL
                                          ? store_need_volume(&store, successor, why)
                                          : store_find_best(&store, volume);
    if (heir == NULL)
        return successor == NULL && check_bare(mount, why);
    // Another volume's trouble does not keep this one.
    if (!move(heir->mount, false, false, &problem) &&
        (volume == store.home || gather_is_needed(mount) ||
         paths_have(&store.home->sign.sources, volume->uuid))) {
        text_fail(why, problem.code, "%s", problem.bytes);
        return false;
    }
    if (volume == store.home)
        text_copy(new_home, PATH_MAX, heir->mount);
    return check_bare(mount, why);
}

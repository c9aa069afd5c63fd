// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/record.h"

#include <string.h>

#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/home.h"
#include "hypervisor/store/record_volume.h"
#include "hypervisor/store/store.h"

// A record that moves can be missed on both volumes, but not twice.
enum { LOOKS = 2, TAKE_TRIES = 5 };

// A recovery site must be able to use its plans whatever has become of the home.
static bool open_for(struct store *store, const struct record_kind *kind, struct text *why)
{
    TEXT(ignored, 1); // the volumes are listed even so
    return store_open(store, kind->stays_on_volume ? &ignored : why) || kind->stays_on_volume;
}

// Only the home is known to have all records of its kinds.
static bool check_whole(const struct store *store, const struct record_kind *kind, struct text *why)
{
    return !kind->stays_on_volume || store_check_all_usable(store, why);
}

static int count_looks(const struct store *store)
{
    return store->count > 1 ? LOOKS : 1;
}

bool record_list(const struct record_kind *kind, struct paths *names, struct text *why)
{
    STORE(store);
    if (!open_for(&store, kind, why))
        return false;
    for (int look = 0; look < count_looks(&store); look++) {
        for (size_t i = 0; i < store.count; i++) {
            const struct store_volume *volume = &store.volumes[i];
            if (store_volume_counts(volume, kind) &&
                !record_list_on(volume->mount, kind, names, why))
                return false;
        }
    }
    return check_whole(&store, kind, why);
}

// --- finding -------------------------------------------------------------------------------------

static void exchange(struct record *one, struct record *other)
{
    struct record held = *one;
    *one = *other;
    *other = held;
}

// A move that was killed leaves two files, and either may have been changed since.
static void prefer_later(struct record *record, const struct store *store)
{
    for (size_t i = 0; i < store->count; i++) {
        const struct store_volume *volume = &store->volumes[i];
        RECORD(other);
        TEXT(ignored, 1); // a volume that fails must not hide the copy that was read
        if (store_volume_counts(volume, record->kind) &&
            strcmp(volume->mount, record->volume) != 0 &&
            record_find_on(&other, volume->mount, record->kind, record->name, &ignored) &&
            other.value != NULL && record_is_same(record, &other) &&
            json_number(other.value, "revision") > json_number(record->value, "revision"))
            exchange(record, &other);
    }
}

static bool search(struct record *record, const struct store *store, const struct record_kind *kind,
                   const char *name, struct text *why)
{
    for (int look = 0; look < count_looks(store); look++) {
        for (size_t i = 0; i < store->count && record->value == NULL; i++) {
            const struct store_volume *volume = &store->volumes[i];
            if (store_volume_counts(volume, kind) &&
                !record_find_on(record, volume->mount, kind, name, why))
                return false;
        }
    }
    if (record->value != NULL && kind->has_revision)
        prefer_later(record, store);
    return record->value != NULL || check_whole(store, kind, why);
}

bool record_find_in(struct record *record, const struct store *store,
                    const struct record_kind *kind, const char *name, struct text *why)
{
    record_close(record);
    text_copy(record->name, sizeof(record->name), name);
    if (!search(record, store, kind, name, why) ||
        (record->value == NULL && store->home != NULL &&
         !record_open_on(record, store->home->mount, kind, name, false, why)))
        return false;
    text_copy(record->store_id, sizeof(record->store_id), store->sign.store);
    const struct store_volume *volume = store_find_volume(store, record->volume);
    record->is_on_copy = store->is_on_copy || (volume != NULL && volume->is_on_other_lun);
    return true;
}

bool record_find(struct record *record, const struct record_kind *kind, const char *name,
                 struct text *why)
{
    STORE(store);
    record_close(record);
    return record_check_name(kind, name, why) && open_for(&store, kind, why) &&
           record_find_in(record, &store, kind, name, why);
}

static bool check_exists(const struct record *record, const struct record_kind *kind,
                         struct text *why)
{
    if (record->value == NULL)
        text_fail(why, kind->missing_code, "there is no %s '%s'; `%s` shows them", kind->noun,
                  record->name, kind->list);
    return record->value != NULL;
}

bool record_load(struct record *record, const struct record_kind *kind, const char *name,
                 struct text *why)
{
    return record_find(record, kind, name, why) && check_exists(record, kind, why);
}

bool record_check_original(const struct record *record, struct text *why)
{
    if (record->is_on_copy)
        store_explain_copy(record->volume, why);
    return !record->is_on_copy;
}

// --- changing ------------------------------------------------------------------------------------

static bool lock(struct record *record, struct text *why)
{
    if (record->kind->lock == NULL)
        return true;
    record->lock = record_lock_folder(&record->folder, record->kind, true, why);
    return record->lock >= 0;
}

// A move changes the old home's sign before it takes the locks there. So a change that holds its
// lock and finds the sign as it was is either moved with the rest, or waited for.
static bool has_moved(const struct record *record, const struct store *store, bool existed)
{
    const struct store_volume *volume = store_find_volume(store, record->volume);
    SIGN(sign);
    TEXT(ignored, 1); // in doubt the caller begins again
    return (existed && record->value == NULL) || !sign_read(volume->mount, &sign, &ignored) ||
           sign.epoch != volume->sign.epoch;
}

static bool try_taking(struct record *record, const struct record_kind *kind, const char *name,
                       bool *must_repeat, struct text *why)
{
    STORE(store);
    TEXT(ignored, 1); // store_open reports what matters here
    record_close(record);
    store_tend(&ignored); // a volume that is full must not keep a user from being disabled
    if (!store_open(&store, why) || !record_find_in(record, &store, kind, name, why))
        return false;
    bool existed = record->value != NULL;
    if ((!existed && !record_open_on(record, store.home->mount, kind, name, true, why)) ||
        !lock(record, why) || !record_reload(record, why))
        return false;
    *must_repeat = has_moved(record, &store, existed);
    return true;
}

bool record_take_any(struct record *record, const struct record_kind *kind, const char *name,
                     struct text *why)
{
    bool must_repeat = true;
    if (!record_check_name(kind, name, why))
        return false;
    for (int i = 0; i < TAKE_TRIES && must_repeat; i++) {
        if (!try_taking(record, kind, name, &must_repeat, why))
            return false;
    }
    if (must_repeat)
        text_fail(why, CODE_BUSY, "the cluster's settings are being moved; try again");
    return !must_repeat;
}

bool record_take(struct record *record, const struct record_kind *kind, const char *name,
                 bool is_new, struct text *why)
{
    if (!record_take_any(record, kind, name, why))
        return false;
    if (!is_new)
        return check_exists(record, kind, why);
    if (record->value != NULL) {
        text_fail(why, CODE_EXISTS, "the %s %s already exists", kind->noun, name);
        return false;
    }
    record->value = json_folder_new_value();
    return true;
}

// The others go first, so that a kill cannot leave only a second file behind.
bool record_remove(const struct record *record, struct text *why)
{
    STORE(store);
    if (!open_for(&store, record->kind, why))
        return false;
    for (size_t i = 0; i < store.count; i++) {
        const struct store_volume *volume = &store.volumes[i];
        RECORD(other);
        TEXT(problem, STORE_WHY_BYTES);
        if (!store_volume_counts(volume, record->kind) ||
            strcmp(volume->mount, record->volume) == 0)
            continue;
        if (!record_find_on(&other, volume->mount, record->kind, record->name, &problem) &&
            !other.is_damaged && problem.code != CODE_PERMISSION) {
            text_fail(why, problem.code, "%s", problem.bytes);
            return false;
        }
        if (other.value != NULL && record_is_same(record, &other) && !record_unlink(&other, why))
            return false;
    }
    return record_unlink(record, why);
}

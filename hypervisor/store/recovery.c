// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/store/recovery.h"

#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/run_lock.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/store/archive.h"
#include "hypervisor/store/home.h"
#include "hypervisor/store/host_copy.h"
#include "hypervisor/store/people_sign.h"
#include "hypervisor/store/record_volume.h"
#include "hypervisor/store/store.h"

// Before the home is claimed, so that no host finds it without the users (rule 103).
static bool seed(const struct store_volume *home, const char *store_id,
                 const struct record_kind *kind, struct text *why)
{
    RECORD(record);
    HOST_COPY(copy);
    host_copy_read(kind, &copy);
    if (!host_copy_check(kind, &copy, why))
        return false;
    if (copy.value == NULL || (copy.store_id[0] != '\0' && strcmp(copy.store_id, store_id) != 0))
        return true;
    if (!record_open_on(&record, home->mount, kind, kind->only_name, true, why) ||
        !record_reload(&record, why))
        return false;
    if (record.value != NULL &&
        (strcmp(json_text(record.value, "id"), json_text(copy.value, "id")) != 0 ||
         json_number(record.value, "revision") >= json_number(copy.value, "revision")))
        return true;
    json_object_put(record.value);
    record.value = json_object_get(copy.value);
    return record_save(&record, why);
}

// The lost home may have seen later epochs than any volume here, but none as high as the time.
static bool replace_home(const struct store *store, const struct store_volume *home,
                         const struct sign *known, struct text *why)
{
    SIGN(sign);
    sign_copy(&sign, known);
    sign.epoch = MAX(sign.epoch + 1, clock_now_s(CLOCK_REALTIME));
    for (const struct record_kind *const *kind = record_kinds; *kind != NULL; kind++) {
        if ((*kind)->host_copy != NULL && !seed(home, sign.store, *kind, why))
            return false;
    }
    return store_claim(store, home, &sign, why);
}

// The change has been made, and the next one or the host's service continues if this fails.
static bool tell_others(void)
{
    TEXT(ignored, 1); // the host's service reports what is wrong with the store
    store_tend(&ignored);
    return true;
}

static bool reset(const char *mount, struct text *why)
{
    STORE(store);
    TEXT(ignored, 1); // a reset is for a store that cannot be opened
    bool is_open = store_open(&store, &ignored);
    const struct store_volume *volume = store_need_volume(&store, mount, why);
    if (volume == NULL || !store_check_all_usable(&store, why))
        return false;
    if (volume->is_copy) {
        text_fail(why, CODE_SETTINGS_COPY,
                  "%s is a copy of a volume; see `lunvm settings adopt --help`", volume->mount);
        return false;
    }
    if (is_open) {
        text_fail(why, CODE_SETTINGS,
                  "the settings are not lost: they are on %s; see `lunvm settings move --help`",
                  store.home->mount);
        return false;
    }
    CLEANUP_CLOSE int lock = sign_lock(volume->mount, why);
    if (lock < 0 || !replace_home(&store, volume, &store.sign, why))
        return false;
    for (size_t i = 0; i < store.count; i++) {
        if (!store.volumes[i].is_copy)
            people_sign_remove(store.volumes[i].mount);
    }
    return true;
}

bool store_reset(const char *mount, struct text *why)
{
    return reset(mount, why) && tell_others();
}

// --- copies --------------------------------------------------------------------------------------

static const struct store_volume *open_copy(struct store *store, const char *mount,
                                            struct text *why)
{
    TEXT(ignored, 1); // the volumes are listed even so, and checked below
    store_open(store, &ignored);
    const struct store_volume *volume = store_need_volume(store, mount, why);
    if (volume == NULL || !store_check_all_usable(store, why))
        return NULL;
    if (volume->is_copy || volume->is_on_other_lun)
        return volume;
    text_fail(why, CODE_SETTINGS,
              "%s has no settings of another volume: it is no copy, or has been adopted",
              volume->mount);
    return NULL;
}

// The last step, because it lets the jobs run.
static bool adopt_lun(const struct store_volume *copy, struct text *why)
{
    CLEANUP_JSON struct json_object *result = NULL;
    char socket[RUN_PATH_BYTES];
    uint8_t uuid[16] = {};
    TEXT(cause, STORE_PROBLEM_BYTES);
    if (!copy->is_on_other_lun)
        return true;
    (void)run_lock_find(copy->mount, uuid); // without it, the call fails
    run_path(uuid, CONTROL_SOCKET_SUFFIX, socket);
    if (control_client_call(socket, "adopt", NULL, &result, &cause) == 0)
        return true;
    text_fail(why, CODE_VOLUME_UNAVAILABLE, "cannot adopt the LUN of %s: %s", copy->mount,
              cause.bytes);
    return false;
}

static bool check_original_gone(const struct store *store, const struct store_volume *copy,
                                struct text *why)
{
    for (size_t i = 0; i < store->count; i++) {
        const struct store_volume *other = &store->volumes[i];
        STORE_FACTS(facts);
        bool is_original = store_volume_is_signed(copy)
                               ? strcmp(other->uuid, copy->sign.volume) == 0
                               : store_ask(other, &facts) && !facts.is_copy &&
                                     store_volumes_are_related(other, copy);
        if (!is_original)
            continue;
        text_fail(why, CODE_SETTINGS,
                  "the original of %s is mounted at %s; unmount that on all hosts, or keep both "
                  "with --separate",
                  copy->mount, other->mount);
        return false;
    }
    return true;
}

static bool found_store(const struct store *store, const struct store_volume *home,
                        struct text *why)
{
    SIGN(sign);
    store_make_sign(&sign);
    return store_claim(store, home, &sign, why);
}

// The home may have moved away since the copy was taken.
static bool take_place(const struct store *store, const struct store_volume *copy, struct text *why)
{
    const struct sign *own = &copy->sign, *known = &store->sign;
    if (!store_volume_is_signed(copy))
        return known->store[0] != '\0' ? store_sign_member(copy, known, why)
                                       : found_store(store, copy, why);
    if (strcmp(known->store, own->store) != 0 || known->epoch < own->epoch)
        known = own;
    if (strcmp(known->home, own->volume) == 0)
        return replace_home(store, copy, known, why);
    return (!store_volume_names_itself(copy) ||
            archive_set_aside(copy->mount, ARCHIVE_OF_HOME, why)) &&
           store_sign_member(copy, known, why);
}

bool store_adopt(const char *mount, store_adopter *prepare, void *context, struct text *why)
{
    STORE(store);
    const struct store_volume *copy = open_copy(&store, mount, why);
    if (copy != NULL && !copy->is_copy)
        return adopt_lun(copy, why) && tell_others();
    return copy != NULL && check_original_gone(&store, copy, why) &&
           (!store_volume_is_signed(copy) ||
            prepare(context, copy->mount, copy->sign.volume, why)) &&
           take_place(&store, copy, why) && adopt_lun(copy, why) && tell_others();
}

static bool remove_sign(const struct store_volume *volume, struct text *why)
{
    JSON_FOLDER(folder);
    return json_folder_open_private(&folder, volume->mount, SIGN_FOLDER, false, why) &&
           (folder.descriptor < 0 || json_folder_remove_spared(&folder, SIGN_FILE, why));
}

bool store_separate(const char *mount, store_adopter *prepare, void *context, struct text *why)
{
    STORE(store);
    const struct store_volume *copy = open_copy(&store, mount, why);
    if (copy == NULL)
        return false;
    if (copy->is_on_other_lun) {
        text_fail(why, CODE_SETTINGS,
                  "%s has the UUID of its original; unmount it on all hosts, run `lunfs uuid "
                  "--new` on its device, and mount it again",
                  copy->mount);
        return false;
    }
    if (store.is_on_copy && store.home != NULL && store.home != copy) {
        text_fail(why, CODE_SETTINGS, "the users are on %s; separate that copy first",
                  store.home->mount);
        return false;
    }
    if (store_volume_is_signed(copy) && !prepare(context, copy->mount, copy->sign.volume, why))
        return false;
    if (!archive_set_aside(copy->mount, store.is_on_copy ? ARCHIVE_ACTING : ARCHIVE_ALL, why))
        return false;
    people_sign_remove(copy->mount);
    return (store.is_on_copy ? found_store(&store, copy, why) : remove_sign(copy, why)) &&
           tell_others();
}

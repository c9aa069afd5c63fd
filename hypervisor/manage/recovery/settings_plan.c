// SPDX-License-Identifier: Apache-2.0
// Which settings a recovery restores. A record that this cluster has already stays, so that a
// repeat undoes no change to it. Nothing here writes.
#include <string.h>

#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/recovery/steps.h"
#include "hypervisor/store/archive.h"

static bool has_same(struct json_object *one, struct json_object *other, const char *member)
{
    return json_object_equal(json_object_object_get(one, member),
                             json_object_object_get(other, member)) != 0;
}

// Returns whether `saved` has a destination that is not there yet. It gets the present ones.
static bool join_destinations(struct json_object *saved, struct json_object *present)
{
    struct json_object *all = json_object_object_get(saved, alert_records.entries);
    unsigned count = json_count(present, alert_records.entries);
    for (unsigned i = 0; i < count; i++) {
        struct json_object *own = json_element(present, alert_records.entries, i);
        size_t index = 0;
        while (index < json_length(all) && !has_same(json_at(all, index), own, "name"))
            index++;
        json_object_array_put_idx(all, index, json_object_get(own));
    }
    return json_length(all) > count;
}

// lunvm-web stores an empty list when it first starts. A rehearsal takes no users unasked, because
// a later take-over would keep them, with those whom the original has removed meanwhile.
static bool wants_users(struct recovery *recovery, struct json_object *saved,
                        struct json_object *present)
{
    const struct recovery_wish *wish = recovery->wish;
    bool has_own = json_number(present, "revision") > 0;
    recovery->keeps_tokens |= has_own;
    if (has_same(saved, present, "users") &&
        json_flag(saved, "totp_required") == json_flag(present, "totp_required"))
        return false;
    if (wish->replaces_users || !has_own)
        return wish->replaces_users || wish->takes_over;
    wish->place.warn("this cluster keeps its own users and permissions; --users replaces them");
    return false;
}

static void map_member(const struct recovery *recovery, struct json_object *entry, const char *name)
{
    char path[PATH_MAX];
    TEXT(ignored, 1); // the restore says what it leaves out
    if (recovery_map(recovery, json_text(entry, name), path, &ignored))
        json_add_text(entry, name, path);
}

static bool plan_record(struct recovery *recovery, const struct record_kind *kind,
                        struct json_object *entry, bool *is_wanted, struct text *why)
{
    const char *name = json_text(entry, "name");
    RECORD(present);
    if (kind == &place_records &&
        strcmp(name, recovery->manifest.place) == 0) // as it is reached now
        json_object_object_add(entry, "value",
                               layout_write(&place_layout, &recovery->repository->place));
    struct json_object *value = json_object_object_get(entry, "value");
    if (!record_find(&present, kind, name, why))
        return false;
    *is_wanted = kind == &alert_records    ? join_destinations(value, present.value)
                 : kind == &people_records ? wants_users(recovery, value, present.value)
                                           : kind != &backup_job_records && present.value == NULL;
    recovery->keeps_tokens |= kind == &backup_job_records && present.value != NULL;
    bool must_match = kind == &backup_job_records ||
                      (kind == &place_records && strcmp(name, recovery->manifest.place) == 0);
    if (!must_match || present.value == NULL || has_same(value, present.value, "id"))
        return true;
    text_fail(why, CODE_EXISTS, "this cluster has another %s named %s; remove it first", kind->noun,
              name);
    return false;
}

// Entries go by ID. The path only spares a search, unless they are of a directory that is no VM.
static void map_directories(const struct recovery *recovery, struct json_object *owner,
                            const char *name)
{
    for (unsigned i = 0; i < json_count(owner, name); i++)
        map_member(recovery, json_element(owner, name, i), "directory");
}

void recovery_map_settings(const struct recovery *recovery)
{
    struct json_object *file = recovery->manifest.settings;
    struct json_object *others = json_object_object_get(file, ARCHIVE_OTHERS);
    for (unsigned i = 0; i < json_count(file, "settings"); i++) {
        struct json_object *entry = json_element(file, "settings", i);
        if (record_kind_of_folder(json_text(entry, "kind")) == NULL) // an engine or a CPU baseline
            map_member(recovery, entry, "volume");
    }
    if (!recovery->wish->takes_over && json_count(others, "replication") > 0)
        json_object_object_del(others, "replication");
    map_directories(recovery, others, "schedules");
    map_directories(recovery, others, "replication");
    map_directories(recovery, json_object_object_get(others, "ha"), "vms");
}

// A token of root needs no stored user, and one that is missing after a take-over was revoked. A
// rehearsal gets none: the original can still revoke them, and this cluster would not learn of it.
static void leave_out_tokens(const struct recovery_wish *wish, struct json_object *entries)
{
    for (size_t i = json_length(entries); i-- > 0;) {
        struct json_object *entry = json_at(entries, i);
        if (record_kind_of_folder(json_text(entry, "kind")) != &token_records)
            continue;
        recovery_tell(wish->takes_over ? wish->place.warn : wish->place.say,
                      "left out the token %s; %s", json_text(entry, "name"),
                      wish->takes_over ? "--users restores users and tokens"
                                       : "a rehearsal restores none");
        json_object_array_del_idx(entries, i, 1);
    }
}

bool recovery_plan_settings(struct recovery *recovery, struct text *why)
{
    struct json_object *file = recovery->manifest.settings;
    struct json_object *entries = json_object_object_get(file, "settings");
    for (size_t i = json_length(entries); i-- > 0;) {
        struct json_object *entry = json_at(entries, i);
        const struct record_kind *kind = record_kind_of_folder(json_text(entry, "kind"));
        bool is_wanted = kind == NULL || !kind->acts_outside || recovery->wish->takes_over;
        if (kind == &backup_job_records)
            json_object_array_add(recovery->jobs, json_object_get(entry));
        if (kind != NULL && is_wanted && !plan_record(recovery, kind, entry, &is_wanted, why))
            return false;
        if (!is_wanted)
            json_object_array_del_idx(entries, i, 1);
    }
    if (!recovery->wish->takes_over || (recovery->keeps_tokens && !recovery->wish->replaces_users))
        leave_out_tokens(recovery->wish, entries);
    return true;
}

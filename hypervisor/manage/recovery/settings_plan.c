// SPDX-License-Identifier: Apache-2.0
// Which settings a recovery restores. A record that this cluster has already stays, and one that
// an earlier take-over has restored does not come again. So a repeat undoes no change.
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/recovery/secrets.h"
#include "hypervisor/manage/recovery/steps.h"
#include "hypervisor/store/archive.h"

static bool has_same(struct json_object *one, struct json_object *other, const char *member)
{
    return json_object_equal(json_object_object_get(one, member),
                             json_object_object_get(other, member)) != 0;
}

// Returns whether `saved` has a destination that is not there yet. It gets the present ones.
static bool join_destinations(const struct recovery *recovery, struct json_object *saved,
                              struct json_object *present)
{
    struct json_object *all = json_object_object_get(saved, alert_records.entries);
    unsigned count = json_count(present, alert_records.entries);
    for (size_t i = json_length(all); i-- > 0;) {
        if (ledger_has(recovery, "destination", json_text(json_at(all, i), "name")))
            json_object_array_del_idx(all, i, 1);
    }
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
    struct json_object *value = json_object_object_get(entry, "value");
    if (!record_find(&present, kind, name, why))
        return false;
    *is_wanted = kind == &alert_records    ? join_destinations(recovery, value, present.value)
                 : kind == &people_records ? wants_users(recovery, value, present.value)
                                           : kind != &backup_job_records && present.value == NULL;
    recovery->keeps_tokens |= kind == &backup_job_records && present.value != NULL;
    bool must_match = kind == &backup_job_records ||
                      (kind == &place_records && recovery_find_source(recovery, name) != NULL);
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

// A repository of restic has the secrets that a share lacks, if nothing else has changed since.
static void take_secrets(struct manifest *manifest, const struct source *source)
{
    CLEANUP_JSON struct json_object *bare = NULL;
    CLEANUP_PATHS struct paths omissions = {.count = 0};
    if (source->repository.type != &restic_repository || manifest->omissions.count == 0 ||
        json_object_deep_copy(source->manifest.settings, &bare, NULL) != 0)
        return;
    secrets_remove(bare, &omissions);
    if (!has_same(bare, manifest->settings, "settings"))
        return;
    json_object_object_add(
        manifest->settings, "settings",
        json_object_get(json_object_object_get(source->manifest.settings, "settings")));
    while (manifest->omissions.count > 0)
        paths_remove(&manifest->omissions, manifest->omissions.each[0]);
}

// The record gets the address and the credentials with which the place was reached.
static void map_place(struct manifest *manifest, struct source *source)
{
    struct json_object *entries = json_object_object_get(manifest->settings, "settings");
    struct place *place = &source->repository.place;
    struct json_object *entry = NULL;
    if (place->name[0] == '\0' || place->id[0] == '\0')
        return;
    for (size_t i = 0; i < json_length(entries); i++) {
        if (record_kind_of_folder(json_text(json_at(entries, i), "kind")) == &place_records &&
            strcmp(json_text(json_at(entries, i), "name"), place->name) == 0)
            entry = json_at(entries, i);
    }
    if (entry != NULL && source->problem != NULL)
        return;
    if (entry != NULL) {
        place->append_only = json_flag(json_object_object_get(entry, "value"), "append_only");
    } else if (secrets_forget_place(&manifest->omissions, place->name)) {
        entry = json_append_object(entries);
        json_add_text(entry, "kind", place_records.folder);
        json_add_text(entry, "name", place->name);
    }
    if (entry != NULL)
        json_object_object_add(entry, "value", layout_write(&place_layout, place));
}

// The files with which the lost hosts have reached another site are in the kit.
static void map_site(struct json_object *file, const struct kit_place *site)
{
    const char *config = json_string(site->record, "ssh_config");
    struct json_object *others = json_object_object_get(file, ARCHIVE_OTHERS);
    if (config == NULL ||
        strcmp(json_text(site->record, "kind"), place_kind_names[PLACE_SITE]) != 0)
        return;
    for (unsigned i = 0; i < json_count(others, "replication"); i++) {
        if (kit_serves_job(site, json_element(others, "replication", i)))
            json_add_text(json_element(others, "replication", i), "ssh_config", config);
    }
    for (unsigned i = 0; site->logins == NULL && i < json_count(file, "settings"); i++) {
        struct json_object *entry = json_element(file, "settings", i);
        if (record_kind_of_folder(json_text(entry, "kind")) == &place_records &&
            strcmp(json_text(entry, "name"), site->name) == 0)
            json_add_text(json_object_object_get(entry, "value"), "ssh_config", config);
    }
}

void recovery_map_settings(struct recovery *recovery)
{
    for (struct source *source = recovery->sources; source != NULL; source = source->next)
        take_secrets(&recovery->manifest, source);
    for (struct source *source = recovery->sources; source != NULL; source = source->next)
        map_place(&recovery->manifest, source);
    struct json_object *file = recovery->manifest.settings;
    struct json_object *others = json_object_object_get(file, ARCHIVE_OTHERS);
    for (size_t i = 0; i < recovery->kit.places.count; i++)
        map_site(file, (const struct kit_place *)recovery->kit.places.items + i);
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

// --- what has been restored before ---------------------------------------------------------------

static const char *const other_kinds[] = {"schedules", "replication", "ha"};

static struct json_object *others_of(const struct recovery *recovery, const char *kind)
{
    struct json_object *all = json_object_object_get(
        json_object_object_get(recovery->manifest.settings, ARCHIVE_OTHERS), kind);
    return json_object_is_type(all, json_type_object) ? json_object_object_get(all, "vms") : all;
}

static void add_key(struct json_object *entry, struct text *key)
{
    const char *id = json_text(entry, "id");
    text_add(key, "%s%s%s", *id != '\0' ? id : json_text(entry, "directory"),
             json_text(entry, "name"), json_text(entry, "volume"));
}

static bool was_restored(const struct recovery *recovery, const char *kind,
                         struct json_object *entry)
{
    TEXT(key, 2 * PATH_MAX);
    add_key(entry, &key);
    return ledger_has(recovery, kind, key.bytes);
}

static void note(struct recovery *recovery, const char *kind, struct json_object *entry)
{
    TEXT(key, 2 * PATH_MAX);
    add_key(entry, &key);
    ledger_add(recovery, kind, key.bytes);
}

// High availability is left alone unless a VM that has rules is new.
static void leave_out_restored_others(const struct recovery *recovery)
{
    struct json_object *others =
        json_object_object_get(recovery->manifest.settings, ARCHIVE_OTHERS);
    bool has_new_rules = false;
    for (size_t k = 0; k < sizeof(other_kinds) / sizeof(other_kinds[0]); k++) {
        struct json_object *entries = others_of(recovery, other_kinds[k]);
        for (size_t i = json_length(entries); i-- > 0;) {
            if (was_restored(recovery, other_kinds[k], json_at(entries, i)))
                json_object_array_del_idx(entries, i, 1);
        }
    }
    for (size_t i = 0; i < json_length(others_of(recovery, "ha")); i++) {
        const struct lost_vm *vm =
            recovery_find_vm(recovery, json_text(json_at(others_of(recovery, "ha"), i), "id"));
        has_new_rules |= vm != NULL && vm->exists;
    }
    if (recovery->vms != NULL && !has_new_rules && others != NULL && ledger_has(recovery, "ha", ""))
        json_object_object_del(others, "ha");
}

static void note_others(struct recovery *recovery, const char *kind)
{
    struct json_object *entries = others_of(recovery, kind);
    for (size_t i = 0; i < json_length(entries); i++) {
        struct json_object *entry = json_at(entries, i);
        const struct lost_vm *vm = recovery_find_vm(recovery, json_text(entry, "id"));
        if (vm != NULL ? vm->exists : access(json_text(entry, "directory"), F_OK) == 0)
            note(recovery, kind, entry);
    }
}

void recovery_note_settings(struct recovery *recovery, bool is_complete)
{
    struct json_object *entries = json_object_object_get(recovery->manifest.settings, "settings");
    for (size_t i = 0; i < json_length(entries); i++) {
        struct json_object *entry = json_at(entries, i),
                           *value = json_object_object_get(entry, "value");
        const struct record_kind *kind = record_kind_of_folder(json_text(entry, "kind"));
        RECORD(present);
        TEXT(ignored, 1); // the restore has said why it is not there
        if (kind == NULL ? !is_complete
                         : !record_find(&present, kind, json_text(entry, "name"), &ignored) ||
                               present.value == NULL ||
                               (!is_complete && !json_object_equal(present.value, value)))
            continue;
        for (unsigned j = 0; kind == &alert_records && j < json_count(value, kind->entries); j++)
            ledger_add(recovery, "destination",
                       json_text(json_element(value, kind->entries, j), "name"));
        if (kind != &alert_records)
            note(recovery, json_text(entry, "kind"), entry);
    }
    if (!is_complete)
        return;
    note_others(recovery, "schedules");
    note_others(recovery, "replication");
    if (!recovery->wish->skips_ha) {
        note_others(recovery, "ha");
        ledger_add(recovery, "ha", "");
    }
}

bool recovery_plan_settings(struct recovery *recovery, struct text *why)
{
    struct json_object *file = recovery->manifest.settings;
    struct json_object *entries = json_object_object_get(file, "settings");
    recovery->keeps_tokens |= ledger_has(recovery, people_records.folder, people_records.only_name);
    for (size_t i = json_length(entries); i-- > 0;) {
        struct json_object *entry = json_at(entries, i);
        const struct record_kind *kind = record_kind_of_folder(json_text(entry, "kind"));
        bool is_wanted = kind == NULL || !kind->acts_outside || recovery->wish->takes_over;
        if (kind == &backup_job_records)
            json_object_array_add(recovery->jobs, json_object_get(entry));
        else
            is_wanted &= !was_restored(recovery, json_text(entry, "kind"), entry);
        if (kind != NULL && is_wanted && !plan_record(recovery, kind, entry, &is_wanted, why))
            return false;
        if (!is_wanted)
            json_object_array_del_idx(entries, i, 1);
    }
    if (!recovery->wish->takes_over || (recovery->keeps_tokens && !recovery->wish->replaces_users))
        leave_out_tokens(recovery->wish, entries);
    leave_out_restored_others(recovery);
    return true;
}

// SPDX-License-Identifier: Apache-2.0
#include "fs/replicate/relocation.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "fs/replicate/contents.h"
#include "fs/replicate/roles.h"
#include "fs/replicate/sender.h"
#include "fs/trees/tool_clone_tree.h"
#include "fs/trees/tool_snapshot_vm.h"

// In the record: the state of an open handover that is not for the other site.
#define RELOCATING "relocating"

static bool is_same_family(const struct replicated *one, const struct replicated *other)
{
    return strcmp(json_text(one->record, "family"), json_text(other->record, "family")) == 0;
}

static bool check(const struct replicated *old)
{
    const char *handover = json_text(old->record, "handover");
    if (replicated_is(old, ROLE_PROMOTING) ||
        (*handover != '\0' && strcmp(handover, json_text(old->record, RELOCATING)) != 0))
        return replicated_refuse(old, "its change of role was interrupted; repeat that first");
    if (!replicated_is(old, ROLE_PRIMARY))
        return true;
    if (replicated_has_claims(old))
        return replicated_refuse(old, TOOL_CLAIMS_NEED_IMPORT);
    if (faccessat(old->directory.fd, "vm.json", F_OK, 0) == 0)
        return replicated_refuse(old, "it is a VM; use `lunvm relocate`");
    return contents_check_idle(old, &old->directory) &&
           tool_snapshot_vm_check_users(&old->directory, NULL, NULL, old->why);
}

// A new directory that has been promoted takes no more states.
static bool copy(struct replicated *old, const char *path)
{
    struct transfer transfer = {0};
    REPLICATED(new, old->why);
    if (!(replicated_is_missing(path) ? replicated_open_missing : replicated_open)(&new, path))
        return false;
    if (strcmp(new.volume.name, old->volume.name) == 0)
        return replicated_refuse(&new, "it is on the same volume");
    if (replicated_is(old, ROLE_REPLICA) && !replicated_is(&new, ROLE_REPLICA) &&
        is_same_family(old, &new))
        return true;
    if (!sender_copy(old, path, &transfer))
        return false;
    if (!replicated_is(old, ROLE_PRIMARY))
        return true;
    replicated_set(old, RELOCATING, transfer.state.bytes);
    return roles_demote_unchanged(old, transfer.state.bytes);
}

// What the new directory has learned since an earlier call stays.
static bool pass_job(const struct replicated *old, struct replicated *new)
{
    static const char *const members[] = {"target",     "host", "ssh_config", "interval_seconds",
                                          "added_time", "keep", "bandwidth"};
    struct json_object *value;
    if (json_object_object_get_ex(old->record, "min_age_seconds", &value) &&
        !json_object_object_get_ex(new->record, "min_age_seconds", NULL))
        json_object_object_add(new->record, "min_age_seconds", json_object_get(value));
    if (*json_text(new->record, "target") != '\0')
        return replicated_save(new);
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++) {
        if (json_object_object_get_ex(old->record, members[i], &value))
            json_object_object_add(new->record, members[i], json_object_get(value));
    }
    return replicated_save(new);
}

// The last state has not reached the other site, so the age of the copy is still the old one.
static bool promote(struct replicated *old, struct replicated *new)
{
    const char *state = json_text(old->record, "handover");
    if (*state == '\0')
        return true;
    if (!replicated_is(new, ROLE_PRIMARY) &&
        !roles_promote(new, state, json_flag(old->record, "was_forced")))
        return false;
    replicated_set(new, "state", json_string(old->record, "state"));
    replicated_set(old, "handover", NULL);
    return replicated_save(new) && replicated_save(old);
}

// Other snapshots stay, and with them the directory.
static bool remove_old(struct replicated *old, const struct replicated *new)
{
    CLEANUP_JSON struct json_object *states = states_list(old);
    CLEANUP_JSON struct json_object *copies = states != NULL ? states_list(new) : NULL;
    if (copies == NULL)
        return false;
    if (strcmp(names_last(states), names_last(copies)) > 0)
        return replicated_refuse(old, "it has a newer state than %s", new->path);
    for (size_t i = 0; i < json_length(states); i++) {
        if (!states_run(old, "delete", names_at(states, i)))
            return false;
    }
    if (!tool_tree_remove(&old->snapshots, REPLICATED_INCOMING, true, old->why))
        return false;
    unlinkat(old->directory.fd, TOOL_SNAPSHOTS, AT_REMOVEDIR);
    if (!replicated_forget(old))
        return false;
    rmdir(old->path);
    return true;
}

bool relocation_move(struct replicated *old, const char *path, bool keeps)
{
    REPLICATED(new, old->why);
    if (replicated_is(old, ROLE_PRIMARY)) // a demotion forgets it
        json_add_flag(old->record, "was_forced", json_flag(old->record, "forced"));
    return check(old) && copy(old, path) && replicated_open(&new, path) &&
           replicated_lock(&new, REPLICATED_LOCK_WAIT_S) &&
           (is_same_family(old, &new) || replicated_refuse(&new, "it has just been replaced")) &&
           pass_job(old, &new) && promote(old, &new) && (keeps || remove_old(old, &new));
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/settings/saved_jobs.h"

#include <string.h>

#include "base/text.h"
#include "fs/protocol/persistent_id.h"
#include "hypervisor/manage/plan/child.h"
#include "hypervisor/store/store.h"

static const struct saved_member schedule_members[] = {
    {"name", .type = json_type_string, "name", .is_required = true},
    {"interval_seconds", .type = json_type_int, "interval", "s", true},
    {"keep", .type = json_type_int, "keep", .is_required = true},
    {0},
};

static const struct saved_member replication_members[] = {
    {"target", .type = json_type_string, .is_required = true},
    {"interval_seconds", .type = json_type_int, "interval", "s"},
    {"keep", .type = json_type_int, "keep"},
    {"bandwidth", .type = json_type_int, "bandwidth"},
    {"ssh_config", .type = json_type_string, "ssh-config"},
    {0},
};

static bool has_text(struct json_object *row, const char *name, const char *text)
{
    return strcmp(json_text(row, name), text) == 0;
}

// --- as they are now -----------------------------------------------------------------------------

// What release 0.3.0 has made has no ID until it runs next.
static void identify(struct json_object *row, const char *member, bool needs_id)
{
    struct persistent_id id = {.text = ""};
    text_copy(id.text, sizeof(id.text), json_text(row, member));
    if (id.text[0] == '\0' && needs_id)
        (void)persistent_id_read_path(json_text(row, "directory"), &id); // or it is gone
    json_add_text(row, "id", id.text);
}

static struct json_object *list_schedules(struct text *why)
{
    struct json_object *rows =
        plan_child_ask(CHILD_ARGUMENTS("lunfs", "schedule", "list", "--json"), why);
    for (size_t i = json_length(rows); i-- > 0;) {
        struct json_object *row = json_at(rows, i);
        if (has_text(row, "state", "copy"))
            json_object_array_del_idx(rows, i, 1);
        else
            identify(row, "vm_id", saved_directory_is_vm(json_text(row, "directory")));
    }
    return rows;
}

// A job has these two only once they have been given.
static struct json_object *list_replication(struct text *why)
{
    struct json_object *rows =
        plan_child_ask(CHILD_ARGUMENTS("lunfs", "replicate", "list", "--json"), why);
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        if (has_text(row, "role", "copy"))
            json_add_text(row, "id", ""); // it is that of the original
        else
            identify(row, "id", true);
        json_add_number(row, "bandwidth", json_number(row, "bandwidth"));
        if (*json_text(row, "ssh_config") == '\0')
            json_add_text(row, "ssh_config", "");
    }
    return rows;
}

bool saved_jobs_collect(struct json_object *saved, struct text *why)
{
    CLEANUP_JSON struct json_object *schedules = list_schedules(why);
    struct json_object *entries = json_add_array(saved, "schedules");
    for (size_t i = 0; i < json_length(schedules); i++) {
        struct json_object *row = json_at(schedules, i);
        json_object_array_add(entries,
                              saved_entry_make(row, json_text(row, "id"), schedule_members));
    }
    return schedules != NULL && saved_replication_collect(saved, why);
}

bool saved_replication_collect(struct json_object *saved, struct text *why)
{
    CLEANUP_JSON struct json_object *jobs = list_replication(why);
    struct json_object *entries = json_add_array(saved, "replication");
    for (size_t i = 0; i < json_length(jobs); i++) {
        struct json_object *row = json_at(jobs, i);
        if (has_text(row, "role", "primary") && !has_text(row, "target", ""))
            json_object_array_add(entries,
                                  saved_entry_make(row, json_text(row, "id"), replication_members));
    }
    return jobs != NULL;
}

bool saved_jobs_check(struct json_object *saved, struct text *problem)
{
    return saved_entries_check(json_object_object_get(saved, "schedules"), "snapshot schedule",
                               schedule_members, problem) &&
           saved_entries_check(json_object_object_get(saved, "replication"), "replication job",
                               replication_members, problem);
}

// --- restoring -----------------------------------------------------------------------------------

// `name` is NULL for a kind of which a directory has only one. A replica has its source's ID.
static struct json_object *find_present(struct json_object *rows, struct json_object *entry,
                                        const char *directory, const char *name)
{
    char id[PERSISTENT_ID_BYTES] = "";
    (void)persistent_id_parse(json_text(entry, "id"), id); // or it goes by its path
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        if ((name == NULL || has_text(row, "name", name)) &&
            (has_text(row, "id", "") || has_text(row, "role", "replica")
                 ? has_text(row, "directory", directory)
                 : has_text(row, "id", id)))
            return row;
    }
    return NULL;
}

// One that has not yet followed its VM would get a second beside it.
static bool gather(struct restoring *restoring, struct json_object *present, const char *directory,
                   struct text *why)
{
    return present == NULL || has_text(present, "directory", directory) ||
           restoring_run(restoring, CHILD_ARGUMENTS("lunfs", "replicate", "follow", directory),
                         NULL, why);
}

static bool keep_present(const struct restoring *restoring, struct json_object *present,
                         const char *subject)
{
    if (present == NULL || !restoring->keeps_jobs)
        return false;
    restoring_say(restoring, "kept %s, which differs from the stored one", subject);
    return true;
}

static void restore_schedule(struct json_object *entry, struct json_object *rows,
                             struct restoring *restoring)
{
    char directory[PATH_MAX];
    const char *name = json_text(entry, "name");
    CLEANUP_PATHS struct paths arguments = {.count = 0};
    TEXT(subject, 2 * PATH_MAX);
    TEXT(why, STORE_WHY_BYTES);
    text_add(&subject, "the snapshot schedule %.40s of %s", name, json_text(entry, "directory"));
    if (!restoring_locate(restoring, json_text(entry, "id"), json_text(entry, "directory"),
                          subject.bytes, directory))
        return;
    struct json_object *present = find_present(rows, entry, directory, name);
    if (saved_entry_is_same(entry, present, schedule_members) ||
        keep_present(restoring, present, subject.bytes))
        return;
    saved_entry_add_options(entry, schedule_members, &arguments);
    if (restoring_run(restoring, CHILD_ARGUMENTS("lunfs", "schedule", "add", directory), &arguments,
                      &why))
        restoring_say(restoring, "restored the snapshot schedule %s of %s", name, directory);
    else
        restoring_fail(restoring, subject.bytes, &why);
}

static void restore_job(struct json_object *entry, struct json_object *rows,
                        struct restoring *restoring)
{
    char directory[PATH_MAX];
    const char *target = json_text(entry, "target");
    CLEANUP_PATHS struct paths arguments = {.count = 0};
    TEXT(subject, 2 * PATH_MAX);
    TEXT(why, STORE_WHY_BYTES);
    text_add(&subject, "the replication of %s", json_text(entry, "directory"));
    if (!restoring_locate(restoring, json_text(entry, "id"), json_text(entry, "directory"),
                          subject.bytes, directory))
        return;
    struct json_object *present = find_present(rows, entry, directory, NULL);
    if (present != NULL &&
        !(has_text(present, "role", "primary") && has_text(present, "target", target))) {
        restoring_say(restoring, "left out %s: its role is %s now, and its target %s",
                      subject.bytes, json_text(present, "role"),
                      has_text(present, "target", "") ? "none" : json_text(present, "target"));
        return;
    }
    if (saved_entry_is_same(entry, present, replication_members) ||
        keep_present(restoring, present, subject.bytes))
        return;
    saved_entry_add_options(entry, replication_members, &arguments);
    paths_add(&arguments, "--");
    paths_add(&arguments, directory);
    paths_add(&arguments, target);
    if (gather(restoring, present, directory, &why) &&
        restoring_run(restoring, CHILD_ARGUMENTS("lunfs", "replicate", "add"), &arguments, &why))
        restoring_say(restoring, "restored the replication of %s to %s%s", directory, target,
                      present != NULL ? ""
                                      : "; a replica that is there already stays as it is until "
                                        "`lunfs replicate run --overwrite`");
    else
        restoring_fail(restoring, subject.bytes, &why);
}

static const struct job_kind {
    const char *member, *subject;
    struct json_object *(*list)(struct text *why);
    void (*restore)(struct json_object *entry, struct json_object *rows,
                    struct restoring *restoring);
} kinds[] = {
    {"schedules", "the snapshot schedules", list_schedules, restore_schedule},
    {"replication", "the replication jobs", list_replication, restore_job},
};

void saved_jobs_restore(struct json_object *saved, struct restoring *restoring)
{
    for (const struct job_kind *kind = kinds; kind < kinds + sizeof(kinds) / sizeof(kinds[0]);
         kind++) {
        unsigned count = json_count(saved, kind->member);
        TEXT(why, STORE_WHY_BYTES);
        CLEANUP_JSON struct json_object *rows = count > 0 ? kind->list(&why) : NULL;
        if (count > 0 && rows == NULL)
            restoring_fail(restoring, kind->subject, &why);
        for (unsigned i = 0; i < count && rows != NULL; i++)
            kind->restore(json_element(saved, kind->member, i), rows, restoring);
    }
}

void saved_jobs_select(struct json_object *saved, const char *id)
{
    for (const struct job_kind *kind = kinds; kind < kinds + sizeof(kinds) / sizeof(kinds[0]);
         kind++) {
        struct json_object *entries = json_object_object_get(saved, kind->member);
        for (size_t i = json_length(entries); i-- > 0;) {
            if (*id == '\0' || !has_text(json_at(entries, i), "id", id))
                json_object_array_del_idx(entries, i, 1);
        }
    }
}

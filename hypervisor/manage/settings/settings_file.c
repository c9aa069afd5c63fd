// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/settings/settings_file.h"

#include <string.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/link/network.h"
#include "hypervisor/manage/alerts/destination.h"
#include "hypervisor/manage/backup/deletion.h"
#include "hypervisor/manage/host/cpu_cluster.h"
#include "hypervisor/manage/memory/overcommit.h"
#include "hypervisor/manage/places/place.h"
#include "hypervisor/manage/settings/saved_jobs.h"
#include "hypervisor/manage/settings/saved_protection.h"
#include "hypervisor/manage/settings/user_layout.h"
#include "hypervisor/storage/cloud_init/user_text.h"
#include "hypervisor/store/store.h"
#include "hypervisor/vm/program.h"

enum { FILE_BYTES_MAX = 64000000, DEPTH_MAX = 16 };

// Before the commands, which would wait for a volume that is not usable.
static bool check_reachable(struct text *why)
{
    STORE(store);
    return store_open(&store, why) && store_check_all_usable(&store, why);
}

// A restore has no use for them, and cryptsetup needs each as a file.
static bool save_luks_headers(const char *path, struct text *why)
{
    TEXT(prefix, PATH_MAX);
    text_add(&prefix, "%s.", path);
    return program_run_quietly(
        CHILD_ARGUMENTS("lunfs", "encryption", "save-headers", "--", prefix.bytes), why);
}

bool settings_file_save(const char *path, bool skips_ha, size_t *count, struct text *why)
{
    CLEANUP_JSON struct json_object *others = json_object_new_object();
    if (!check_reachable(why) || !saved_jobs_collect(others, why) ||
        (!skips_ha && !saved_protection_collect(others, why)) ||
        !archive_save(path, others, count, why) || !save_luks_headers(path, why))
        return false;
    struct json_object *protection = json_object_object_get(others, "ha");
    *count += json_count(others, "schedules") + json_count(others, "replication") +
              (protection != NULL) + json_count(protection, "vms");
    return true;
}

struct json_object *settings_collect(struct text *why)
{
    CLEANUP_JSON struct json_object *others = json_object_new_object();
    return check_reachable(why) && saved_jobs_collect(others, why) &&
                   saved_protection_collect(others, why)
               ? archive_collect(others, why)
               : NULL;
}

// --- checking ------------------------------------------------------------------------------------

static bool fits(const struct layout *layout, struct json_object *value, struct text *problem)
{
    CLEANUP_FREE void *object = memory_new(layout->size);
    bool is_read = layout_read(layout, value, object, problem);
    layout_release(layout, object);
    return is_read;
}

static bool are_destinations(struct json_object *value, struct text *problem)
{
    struct json_object *all = json_object_object_get(value, alert_records.entries);
    if (!json_object_is_type(all, json_type_array)) {
        text_add(problem, "\"%s\" is not an array", alert_records.entries);
        return false;
    }
    for (size_t i = 0; i < json_length(all); i++) {
        if (!fits(&destination_layout, json_at(all, i), problem))
            return false;
    }
    return true;
}

// A record that has been edited wrongly would replace a good one, and stop a job or every login.
static bool check_record(const struct record_kind *kind, struct json_object *value,
                         struct text *problem)
{
    if (kind == &alert_records)
        return are_destinations(value, problem);
    if (kind == &network_records)
        return network_of_record(value, &(struct network){0}, problem);
    const struct layout *layout = kind == &place_records        ? &place_layout
                                  : kind == &backup_job_records ? &job_settings_layout
                                  : kind == &overcommit_records ? &overcommit_layout
                                  : kind == &cpu_records        ? &cpu_cluster_layout
                                  : kind == &people_records     ? &user_list_layout
                                                                : NULL;
    return layout == NULL || fits(layout, value, problem);
}

bool settings_check(struct json_object *file, struct text *problem)
{
    struct json_object *others = json_object_object_get(file, ARCHIVE_OTHERS);
    return archive_check(file, check_record, problem) && saved_jobs_check(others, problem) &&
           saved_protection_check(others, problem);
}

// `*file` is the caller's.
static bool parse(const struct user_text *text, struct json_object **file, struct text *problem)
{
    const struct json_parsed parsed = json_parse(text->bytes, text->length, DEPTH_MAX, 0);
    const char *rest = text->bytes + parsed.end;
    *file = parsed.value;
    if (*file == NULL || rest + strspn(rest, " \t\r\n") != text->bytes + text->length) {
        text_add(problem, "it is cut off or is not JSON, in line %u", parsed.line);
        return false;
    }
    return settings_check(*file, problem);
}

static bool read_file(const char *path, struct json_object **file, struct text *why)
{
    struct user_text text;
    TEXT(problem, STORE_PROBLEM_BYTES);
    if (!user_text_read_up_to(&text, path, FILE_BYTES_MAX, why))
        return false;
    bool is_valid = parse(&text, file, &problem);
    free(text.bytes);
    if (!is_valid)
        text_fail(why, CODE_SETTINGS, "cannot restore %s: %s", path, problem.bytes);
    return is_valid;
}

// --- restoring -----------------------------------------------------------------------------------

bool settings_file_restore(const char *path, const struct archive_restoring *how, bool skips_ha,
                           struct text *why)
{
    CLEANUP_JSON struct json_object *file = NULL;
    return read_file(path, &file, why) && settings_restore(path, file, how, skips_ha, why);
}

static void pass_on(void *how, enum remark_kind kind, int code, const char *sentence)
{
    (void)kind, (void)code;
    ((const struct archive_restoring *)how)->say(sentence);
}

// An older file may have a lower retention, which waits as if a user had set it. `lowered` gets the
// names of those jobs.
static void guard_backups(struct json_object *file, struct paths *lowered)
{
    for (unsigned i = 0; i < json_count(file, "settings"); i++) {
        struct json_object *entry = json_element(file, "settings", i);
        BACKUP_JOB(job);
        bool is_lower;
        if (strcmp(json_text(entry, "kind"), backup_job_records.folder) != 0)
            continue;
        struct json_object *guarded = deletion_guard_restore(
            &job, json_text(entry, "name"), json_object_object_get(entry, "value"), &is_lower);
        if (guarded != NULL)
            json_object_object_add(entry, "value", guarded);
        if (is_lower)
            paths_add(lowered, json_text(entry, "name"));
    }
}

static void announce_lowered(const struct paths *lowered, const struct archive_restoring *how)
{
    for (size_t i = 0; i < lowered->count; i++) {
        BACKUP_JOB(job);
        TEXT(said, STORE_WHY_BYTES);
        if (backup_job_load(&job, lowered->each[i], &said))
            deletion_announce_retention(&job, &said);
        how->say(said.bytes);
    }
}

bool settings_restore(const char *path, struct json_object *file,
                      const struct archive_restoring *how, bool skips_ha, struct text *why)
{
    CLEANUP_JSON struct json_object *present = json_object_new_object();
    CLEANUP_PATHS struct paths lowered = {.count = 0};
    const struct remarks remarks = {pass_on, (void *)how};
    struct restoring restoring = {.remarks = &remarks, .keeps_jobs = how->keeps_jobs};
    TEXT(ignored, 1); // what cannot be read is not changed, and is reported then
    if (!check_reachable(why))
        return false;
    saved_jobs_collect(present, &ignored);
    if (!skips_ha)
        saved_protection_collect(present, &ignored);
    guard_backups(file, &lowered);
    if (!archive_restore(path, file, present, how, why))
        return false;
    announce_lowered(&lowered, how);
    struct json_object *others = json_object_object_get(file, ARCHIVE_OTHERS);
    saved_jobs_restore(others, &restoring);
    if (!skips_ha)
        saved_protection_restore(others, &restoring);
    if (restoring_end(&restoring, why) && cpu_cluster_tend(why))
        return true;
    text_add(why, "; remove the cause, and repeat this command");
    return false;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/jobs.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/host/child.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/host/program_answer.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/remarks.h"
#include "hypervisor/manage/dependents/dependents.h"
#include "hypervisor/manage/ha/protection.h"
#include "hypervisor/store/vm_schedules.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/vm.h"

enum { WHY_BYTES = 2 * PATH_MAX };

static bool ask(const char *const *arguments, const char *noun, struct text *why)
{
    TEXT(said, WHY_BYTES);
    if (program_run_quietly(arguments, &said))
        return true;
    text_fail(why, said.code, "%sits %s: %s", why->length > 0 ? "; " : "", noun, said.bytes);
    return false;
}

// Only root has jobs.
static bool can_have_jobs(const char *directory)
{
    return geteuid() == 0 && !mount_type_is_foreign(directory);
}

// What lunfs keeps on the volumes.
static const struct kind {
    const char *command, *folder, *noun;
} schedules = {"schedule", ".lunfs-schedules", "snapshot schedule"},
  replication = {"replicate", ".replication", "replication"};

// Most clusters have none, and so need not run lunfs. A doubt counts as records.
static bool have_records(const struct paths *volumes, const struct kind *kind)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    for (size_t i = 0; i < volumes->count && names.count == 0; i++) {
        TEXT(path, PATH_MAX + NAME_MAX);
        text_add(&path, "%s/%s", volumes->each[i], kind->folder);
        int result = paths_add_entries(&names, AT_FDCWD, path.bytes);
        if (result != 0 && result != -ENOENT)
            return true;
    }
    return names.count > 0;
}

static bool has_records(const struct kind *kind)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    mount_type_list_volumes(&volumes);
    return have_records(&volumes, kind);
}

bool jobs_may_replicate(const char *directory)
{
    return can_have_jobs(directory) && has_records(&replication);
}

// Another volume may hang. The clones of a plan's test lie in .lunvm, and have no network in common
// with the original.
struct json_object *jobs_ask_site(const char *directory, const char *option)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    if (can_have_jobs(directory) && strstr(directory, "/.lunvm/") == NULL)
        mount_type_find_volume(directory, &volumes);
    if (have_records(&volumes, &replication))
        return program_ask(
            CHILD_ARGUMENTS("lunfs", "replicate", "check", "--json", directory, option));
    struct json_object *result = json_object_new_object();
    json_add_text(result, "verdict", "use");
    return result;
}

// Without an answer of lunfs it is not even known that the VM is replicated.
bool jobs_judge_site(const char *directory, struct json_object *answer,
                     const struct remarks *remarks, struct text *why)
{
    const char *verdict = json_text(answer, "verdict"), *name = basename(directory);
    const char *reason = json_text(answer, "reason");
    if (answer == NULL)
        remark_warning(remarks, "cannot tell whether %s is replicated, and has failed over", name);
    else if (strcmp(verdict, "doubt") == 0)
        remark_warning(remarks, "%s may also run at the other site: %s", name, reason);
    else if (strcmp(verdict, "replaced") == 0)
        text_fail(why, CODE_WRONG_SITE,
                  "%s has failed over, and this is its old copy: %s. To keep this copy instead, "
                  "stop the other, and run `lunfs replicate run --overwrite %s` here",
                  name, reason, directory);
    else if (strcmp(verdict, "use") != 0)
        text_fail(why, CODE_SITE_UNCONFIRMED,
                  "%s may run at the other site: %s. If it does not, use `lunfs replicate check "
                  "--force %s`, or "
                  "`lunvm plan start --local`",
                  name, reason, directory);
    return why->length == 0;
}

bool jobs_check_site(const char *directory, const struct remarks *remarks, struct text *why)
{
    CLEANUP_JSON struct json_object *answer = jobs_ask_site(directory, NULL);
    return jobs_judge_site(directory, answer, remarks, why);
}

static bool gather(const struct kind *kind, const char *directory, struct text *why)
{
    return !can_have_jobs(directory) || !has_records(kind) ||
           ask(CHILD_ARGUMENTS("lunfs", kind->command, "follow", "--", directory), kind->noun, why);
}

bool jobs_prepare(const struct vm *vm, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    bool has_schedules = gather(&schedules, vm->directory, &problem);
    if (gather(&replication, vm->directory, &problem) && has_schedules)
        return true;
    text_fail(why, problem.code, "%s: a job of the VM could not follow it: %s", vm->name,
              problem.bytes);
    return false;
}

// NULL with a sentence in `why`.
static struct json_object *list_jobs(const struct kind *kind, struct text *why)
{
    struct json_object *rows =
        has_records(kind) ? program_ask(CHILD_ARGUMENTS("lunfs", kind->command, "list", "--json"))
                          : json_object_new_array();
    if (rows == NULL)
        text_fail(why, CODE_STORAGE,
                  "%scannot tell which jobs there are: `lunfs %s list` has failed",
                  why->length > 0 ? "; " : "", kind->command);
    return rows;
}

static bool check_kind(const struct vm *vm, const char *target, const struct kind *kind,
                       struct text *why)
{
    CLEANUP_JSON struct json_object *rows = list_jobs(kind, why);
    const char *left = NULL;
    for (size_t i = 0; i < json_length(rows); i++) {
        const char *folder = json_text(json_at(rows, i), "directory");
        if (*folder == '\0')
            continue;
        if (path_is_below(target, folder) || strcmp(vm->directory, folder) == 0)
            return true;
        if (path_is_below(vm->directory, folder))
            left = folder;
    }
    if (left != NULL)
        text_fail(why, CODE_STORAGE,
                  "%s would lose the %s of the folder %s; add one for the VM or for its new "
                  "folder first, or remove that one (`lunfs %s`)",
                  vm->name, kind->noun, left, kind->command);
    return rows != NULL && left == NULL;
}

bool jobs_check_folders(const struct vm *vm, const char *target, struct text *why)
{
    return !can_have_jobs(vm->directory) ||
           (check_kind(vm, target, &schedules, why) && check_kind(vm, target, &replication, why));
}

bool jobs_check_protection(const struct vm *vm, const char *target, struct text *why)
{
    CLEANUP_PROTECTION struct protection protection = {.resource = NULL};
    return protection_open(&protection, vm, why) &&
           protection_check_target(&protection, target, why);
}

bool jobs_follow(const char *from, const char *to, bool skips_ha, struct text *why)
{
    bool is_done = dependents_follow(from, to, skips_ha, why);
    return gather(&replication, to, why) && is_done;
}

static void add_if_left(struct json_object *left, const char *mount, const char *directory,
                        const char *id)
{
    struct persistent_id found;
    if (id != NULL && path_is_below(directory, mount) &&
        (persistent_id_read_path(directory, &found) != 0 || strcmp(found.text, id) != 0))
        json_add_text(left, id, directory);
}

struct json_object *jobs_list_left(const char *mount, bool skips_ha, struct text *why)
{
    CLEANUP_JSON struct json_object *left = json_object_new_object();
    CLEANUP_CIB struct cib cib = {.root = NULL};
    CLEANUP_JSON struct json_object *rows = NULL;
    if (can_have_jobs(mount) && (rows = list_jobs(&replication, why)) == NULL)
        return NULL;
    for (size_t i = 0; i < json_length(rows); i++)
        add_if_left(left, mount, json_text(json_at(rows, i), "directory"),
                    json_string(json_at(rows, i), "id"));
    if (!skips_ha && !cib_read_if_running(&cib, why))
        return NULL;
    if (cib.root != NULL) {
        for (struct xml *resource = NULL; (resource = resources_next_vm(&cib, resource)) != NULL;)
            add_if_left(left, mount, cib_get(resource, CIB_PARAMETERS, "directory"),
                        cib_get(resource, CIB_META, RESOURCE_VM_ID));
    }
    return json_object_get(left);
}

// By its ID, because a VM that has had the same path may have left a job too.
static bool drop_replication(const struct jobs_owner *owner, struct text *why)
{
    CLEANUP_JSON struct json_object *rows = list_jobs(&replication, why);
    bool is_done = rows != NULL;
    for (size_t i = 0; i < json_length(rows); i++) {
        const char *id = json_string(json_at(rows, i), "id");
        if (strcmp(json_text(json_at(rows, i), "directory"), owner->directory) == 0 &&
            (id != NULL ? strcmp(id, owner->id.text) == 0 : owner->has_untied))
            is_done &= ask(CHILD_ARGUMENTS("lunfs", "replicate", "remove", owner->directory,
                                           id != NULL ? "--by-id" : NULL, id),
                           replication.noun, why);
    }
    return is_done;
}

bool jobs_drop(const struct jobs_owner *owner, struct text *why)
{
    bool is_in_trash = false;
    TEXT(problem, WHY_BYTES);
    if (!can_have_jobs(owner->directory))
        return true;
    if ((*owner->volume != '\0' &&
         !vm_schedules_find_in_trash(owner->volume, &owner->id, &is_in_trash, &problem)) ||
        (!is_in_trash && !vm_schedules_forget(&owner->id, &problem)))
        text_fail(why, problem.code, "its snapshot schedules: %s", problem.bytes);
    return drop_replication(owner, why) && problem.length == 0;
}

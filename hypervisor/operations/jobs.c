// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/jobs.h"

#include <string.h>
#include <unistd.h>

#include "base/host/child.h"
#include "base/host/mount_type.h"
#include "base/host/paths.h"
#include "base/host/program_answer.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/dependents/dependents.h"
#include "hypervisor/manage/ha/protection.h"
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

static bool gather(const char *directory, struct text *why)
{
    if (!can_have_jobs(directory))
        return true;
    bool has_schedules = ask(CHILD_ARGUMENTS("lunfs", "schedule", "follow", "--", directory),
                             "snapshot schedules", why);
    return ask(CHILD_ARGUMENTS("lunfs", "replicate", "follow", "--", directory), "replication",
               why) &&
           has_schedules;
}

bool jobs_prepare(const struct vm *vm, struct text *why)
{
    TEXT(problem, WHY_BYTES);
    if (gather(vm->directory, &problem))
        return true;
    text_fail(why, problem.code, "%s: a job of the VM could not follow it: %s", vm->name,
              problem.bytes);
    return false;
}

// NULL with a sentence in `why`.
static struct json_object *list_jobs(const char *command, struct text *why)
{
    struct json_object *rows = program_ask(CHILD_ARGUMENTS("lunfs", command, "list", "--json"));
    if (rows == NULL)
        text_fail(why, CODE_STORAGE,
                  "%scannot tell which jobs there are: `lunfs %s list` has failed",
                  why->length > 0 ? "; " : "", command);
    return rows;
}

static bool check_kind(const struct vm *vm, const char *target, const char *command,
                       const char *noun, struct text *why)
{
    CLEANUP_JSON struct json_object *rows = list_jobs(command, why);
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
                  vm->name, noun, left, command);
    return rows != NULL && left == NULL;
}

bool jobs_check_folders(const struct vm *vm, const char *target, struct text *why)
{
    return !can_have_jobs(vm->directory) ||
           (check_kind(vm, target, "schedule", "snapshot schedule", why) &&
            check_kind(vm, target, "replicate", "replication", why));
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
    return gather(to, why) && is_done;
}

static void add_if_left(struct json_object *left, const char *mount, const char *directory,
                        const char *id)
{
    struct persistent_id found;
    if (id != NULL && path_is_below(directory, mount) &&
        (persistent_id_read_path(directory, &found) != 0 || strcmp(found.text, id) != 0))
        json_add_text(left, id, directory);
}

static bool add_left_jobs(struct json_object *left, const char *mount, const char *command,
                          const char *member, struct text *why)
{
    CLEANUP_JSON struct json_object *rows = list_jobs(command, why);
    for (size_t i = 0; i < json_length(rows); i++)
        add_if_left(left, mount, json_text(json_at(rows, i), "directory"),
                    json_string(json_at(rows, i), member));
    return rows != NULL;
}

struct json_object *jobs_list_left(const char *mount, bool skips_ha, struct text *why)
{
    CLEANUP_JSON struct json_object *left = json_object_new_object();
    CLEANUP_CIB struct cib cib = {.root = NULL};
    TEXT(ignored, 1); // Pacemaker does not run here
    if (can_have_jobs(mount) && !(add_left_jobs(left, mount, "schedule", "vm_id", why) &&
                                  add_left_jobs(left, mount, "replicate", "id", why)))
        return NULL;
    if (!skips_ha && cib_read(&cib, &ignored)) {
        for (struct xml *resource = NULL; (resource = resources_next_vm(&cib, resource)) != NULL;)
            add_if_left(left, mount, cib_get(resource, CIB_PARAMETERS, "directory"),
                        cib_get(resource, CIB_META, RESOURCE_VM_ID));
    }
    return json_object_get(left);
}

// By its ID, because a VM that has had the same path may have left a job too. `name` may be NULL.
static bool drop_if_own(const struct jobs_owner *owner, struct json_object *row, const char *member,
                        const char *command, const char *name, const char *noun, struct text *why)
{
    enum { WORDS_MAX = 9 };
    const char *id = json_string(row, member);
    const char *words[WORDS_MAX] = {"lunfs", command, "remove", owner->directory};
    size_t count = 4;
    if (strcmp(json_text(row, "directory"), owner->directory) != 0 ||
        (id != NULL ? strcmp(id, owner->id) != 0 : !owner->has_untied))
        return true;
    if (name != NULL) {
        words[count++] = "--name";
        words[count++] = name;
    }
    if (id != NULL) {
        words[count++] = "--by-id";
        words[count++] = id;
    }
    return ask(words, noun, why);
}

bool jobs_drop(const struct jobs_owner *owner, struct text *why)
{
    if (!can_have_jobs(owner->directory))
        return true;
    CLEANUP_JSON struct json_object *schedules = list_jobs("schedule", why);
    CLEANUP_JSON struct json_object *replications = list_jobs("replicate", why);
    bool is_done = schedules != NULL && replications != NULL;
    for (size_t i = 0; i < json_length(schedules); i++) {
        struct json_object *row = json_at(schedules, i);
        is_done &= drop_if_own(owner, row, "vm_id", "schedule", json_text(row, "name"),
                               "snapshot schedule", why);
    }
    for (size_t i = 0; i < json_length(replications); i++)
        is_done &= drop_if_own(owner, json_at(replications, i), "id", "replicate", NULL,
                               "replication", why);
    return is_done;
}

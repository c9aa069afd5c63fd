// SPDX-License-Identifier: Apache-2.0
// The step `lunvm create` of a declaration, and the checks that keep a chosen ID unique (rule 99).
#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/backup/job.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/tool/declare/steps.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/vm_names.h"

// The caller's; NULL with a sentence in `why`.
static struct json_object *ask(const char *const *arguments, struct text *why)
{
    CLEANUP_FREE char *output = NULL;
    if (!command_run(arguments, NULL, &output, why))
        return NULL;
    struct json_object *answer = json_tokener_parse(output ?: "");
    if (answer == NULL)
        text_fail(why, CODE_PROGRAM_FAILED, "'%s --json' has printed no JSON", arguments[1]);
    return answer;
}

static bool check_volumes(struct text *why)
{
    TEXT(ignored, 1); // without a cluster, no other host has a volume
    CLEANUP_JSON struct json_object *hosts = tool_hosts_describe(false, &ignored);
    for (size_t i = 0; i < json_length(hosts); i++) {
        struct json_object *missing = json_element(json_at(hosts, i), "missing_volumes", 0);
        if (missing == NULL || !json_flag(json_at(hosts, i), "local"))
            continue;
        text_fail(why, CODE_VOLUME_UNAVAILABLE,
                  "the VM may exist on %s, which this host cannot use; try another host",
                  json_object_get_string(missing));
        return false;
    }
    return true;
}

// --- the ID --------------------------------------------------------------------------------------

// A creation that has failed may be tried again.
static bool has_history(struct json_object *events)
{
    for (size_t i = 0; i < json_length(events); i++) {
        if (strcmp(json_text(json_at(events, i), "kind"), "vm.create") != 0)
            return true;
    }
    return false;
}

static bool find_in_jobs(const char *id, bool *is_named, struct text *why)
{
    CLEANUP_PATHS struct paths names = {.count = 0};
    if (!record_list(&backup_job_records, &names, why))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        BACKUP_JOB(job);
        if (!backup_job_load(&job, names.each[i], why))
            return false;
        *is_named |= job_vm_find(&job.settings.vms, id) != NULL;
    }
    return true;
}

static bool is_of_replica(const char *id)
{
    CLEANUP_PATHS struct paths replicas = {.count = 0};
    struct persistent_id found;
    vm_names_list_replicas(NULL, &replicas);
    for (size_t i = 0; i < replicas.count; i++) {
        if (persistent_id_read_path(replicas.each[i], &found) == 0 && strcmp(found.text, id) == 0)
            return true;
    }
    return false;
}

// The new VM would get the other's events and jobs.
static bool check_unused(const char *id, struct text *why)
{
    CLEANUP_JSON struct json_object *events =
        ask(CHILD_ARGUMENTS("lunfs", "events", "--json", "--vm-id", id), why);
    bool is_in_job = false;
    if (events == NULL || !find_in_jobs(id, &is_in_job, why))
        return false;
    if (!has_history(events) && !is_in_job && !is_of_replica(id))
        return true;
    text_fail(why, CODE_EXISTS,
              "%s is the ID of a VM that was deleted or is elsewhere; give the new VM a new ID",
              id);
    return false;
}

// --- the step ------------------------------------------------------------------------------------

static bool is_passed_on(const struct cli_option *option)
{
    static const char *const others[] = {"name", "id", "expect", "disk", "net", "tag", "json"};
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        if (strcmp(option->name, others[i]) == 0)
            return false;
    }
    return true;
}

static void add_list(const struct steps *steps, struct step *create, const char *option,
                     const char *empty)
{
    CLEANUP_PATHS struct paths values = {.count = 0};
    steps_list_given(steps, option, empty, &values);
    for (size_t i = 0; i < values.count; i++)
        step_add_option(create, option, values.each[i]);
}

bool plan_creation(struct steps *steps, const char *id, struct text *why)
{
    if (!check_volumes(why) || (*id != '\0' && !check_unused(id, why)))
        return false;
    struct step *create = steps_add(steps, STEP_ADD, STEP_CREATE);
    for (int i = 0; i < steps->call->given_count; i++) {
        const struct cli_given *given = &steps->call->given[i];
        if (is_passed_on(given->option))
            step_add_option(create, given->option->name, given->value);
    }
    add_list(steps, create, "net", "none");
    add_list(steps, create, "tag", "");
    if (*id != '\0')
        steps->new_id = id;
    steps_note(steps, "name", NULL, basename(steps->target));
    return plan_new_disks(steps, create, why);
}

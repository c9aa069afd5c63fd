// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/cluster/vm_survey.h"

#include <json-c/json.h>
#include <string.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "hypervisor/cluster/background.h"
#include "hypervisor/cluster/host_request.h"
#include "hypervisor/cluster/members.h"
#include "hypervisor/host/local_vms.h"
#include "hypervisor/machine/section.h"
#include "hypervisor/moving/nodes.h"
#include "hypervisor/vm/vm.h"

enum { VM_MS = 500, HOST_MS = 2000, SURVEY_MS = 3000, ANSWER_BYTES_MAX = SECTION_BYTES_MAX / 2 };

struct json_object *vm_survey_answer(const char *command)
{
    if (command == NULL ||
        (strcmp(command, "query-status") != 0 && strcmp(command, "query-usage") != 0))
        return NULL;
    CLEANUP_PATHS struct paths folders = {.count = 0};
    struct json_object *answers = json_object_new_object(), *part = json_object_new_object();
    uint64_t deadline_ms = local_now_ms() + HOST_MS;
    size_t bytes = 0;
    local_vms_list(&folders);
    for (size_t i = 0;
         i < folders.count && bytes < ANSWER_BYTES_MAX && local_now_ms() < deadline_ms; i++) {
        const char *folder = folders.each[i];
        struct json_object *answer = local_vm_ask(folder, command, local_now_ms() + VM_MS);
        if (answer == NULL)
            continue;
        bytes += strlen(folder) + strlen(json_object_to_json_string(answer));
        json_object_object_add(answers, basename(folder), answer);
    }
    char host[HOST_NAME_MAX + 1] = "";
    gethostname(host, sizeof(host) - 1);
    json_object_object_add(part, host, answers);
    return part;
}

struct question {
    const char *host, *command;
};

static struct json_object *ask_host(const void *context)
{
    const struct question *question = context;
    return host_request_survey(question->host, question->command);
}

// Releases `part`.
static void add_part(struct json_object *survey, struct json_object *part)
{
    if (json_object_is_type(part, json_type_object)) {
        json_object_object_foreach(part, host, answers)
        {
            json_object_object_add(survey, host, json_object_get(answers));
        }
    }
    json_object_put(part);
}

struct json_object *vm_survey_take(const char *command)
{
    static struct nodes nodes;
    struct background jobs[NODES_MAX];
    struct members members;
    struct json_object *survey = json_object_new_object();
    unsigned count = 0;
    TEXT(ignored, 1);
    if (!nodes_read(&nodes, &ignored))
        return survey;
    members_read(&members);
    uint64_t deadline_ms = local_now_ms() + SURVEY_MS;
    for (unsigned i = 0; i < nodes.count; i++) {
        struct question question = {nodes.each[i].name, command};
        if (i != nodes.own && (members.online & UINT64_C(1) << i) != 0)
            background_begin(&jobs[count++], ask_host, &question);
    }
    for (unsigned i = 0; i < count; i++)
        add_part(survey, background_end(&jobs[i], deadline_ms));
    return survey;
}

struct json_object *vm_survey_find(struct json_object *survey, const struct vm *vm,
                                   const char *host)
{
    char folder[VM_RUN_PATH_BYTES];
    vm_run_path(vm, "", folder);
    struct json_object *answers = json_object_object_get(survey, host);
    return json_object_get(json_object_object_get(answers, basename(folder)));
}

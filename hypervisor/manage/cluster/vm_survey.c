// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/vm_survey.h"

#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/host/node_name.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/members.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/link/section.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/host/local_tolerance.h"
#include "hypervisor/manage/host/local_vms.h"
#include "hypervisor/vm/program.h"
#include "hypervisor/vm/vm.h"

// The answer must leave room in its section for the disks.
enum { VM_MS = 500, HOST_MS = 2000, SURVEY_MS = 3000, ANSWER_BYTES_MAX = SECTION_BYTES_MAX / 8 };

// Adds the export's counters to the answer of the VM in whose folder its socket is.
static void add_disk(struct json_object *answers, struct json_object *export)
{
    static const char prefix[] = VM_RUN "/";
    const char *socket = json_text_or(export, "socket", NULL);
    if (socket == NULL || strncmp(socket, prefix, strlen(prefix)) != 0)
        return;
    const char *folder = socket + strlen(prefix);
    TEXT(name, VM_RUN_PATH_BYTES);
    text_add(&name, "%.*s", (int)strcspn(folder, "/"), folder);
    struct json_object *disks =
        json_object_object_get(json_object_object_get(answers, name.bytes), "disks");
    if (disks == NULL)
        return;
    struct json_object *disk = json_append_object(disks);
    json_add_number(disk, "read_bytes", json_number(export, "lane_read_bytes"));
    json_add_number(disk, "write_bytes", json_number(export, "lane_write_bytes"));
}

static void add_disks(struct json_object *answers)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    shared_volumes(&volumes);
    for (size_t i = 0; i < volumes.count; i++) {
        struct json_object *answer = program_ask(
            (const char *const[]){"lunfs", "export", "list", volumes.each[i], "--json", NULL});
        struct json_object *exports = json_object_object_get(answer, "exports");
        for (size_t j = 0; j < json_length(exports); j++)
            add_disk(answers, json_object_array_get_idx(exports, j));
        json_object_put(answer);
    }
}

// For query-usage each VM would list all exports of the host, so add_disks does that once.
static struct json_object *ask_vm(const char *folder, const char *command, uint64_t deadline_ms)
{
    deadline_ms = MIN(deadline_ms, clock_now_ms(CLOCK_MONOTONIC) + VM_MS);
    if (strcmp(command, SURVEY_TOLERANCE) == 0)
        return local_tolerance_describe(folder);
    if (strcmp(command, "query-status") == 0)
        return local_vm_describe(folder, deadline_ms);
    struct json_object *answer = local_vm_ask(folder, "query-resources", deadline_ms);
    if (answer != NULL) {
        json_add_number(answer, "clock_ns", clock_now_ns(CLOCK_MONOTONIC));
        json_add_array(answer, "disks");
    }
    return answer;
}

struct json_object *vm_survey_answer(const char *command)
{
    bool is_for_usage = command != NULL && strcmp(command, "query-usage") == 0;
    if (!is_for_usage && (command == NULL || (strcmp(command, "query-status") != 0 &&
                                              strcmp(command, SURVEY_TOLERANCE) != 0)))
        return NULL;
    CLEANUP_PATHS struct paths folders = {.count = 0};
    struct json_object *answers = json_object_new_object(), *part = json_object_new_object();
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + HOST_MS;
    size_t bytes = 0;
    local_vms_list(&folders);
    for (size_t i = 0; i < folders.count && bytes < ANSWER_BYTES_MAX; i++) {
        const char *folder = folders.each[i];
        if (strcmp(command, "query-status") != 0 && clock_now_ms(CLOCK_MONOTONIC) >= deadline_ms)
            break;
        struct json_object *answer = ask_vm(folder, command, deadline_ms);
        if (answer == NULL && !is_for_usage)
            continue;
        bytes += strlen(folder) + strlen(json_object_to_json_string(answer));
        json_object_object_add(answers, basename(folder), answer);
    }
    if (is_for_usage)
        add_disks(answers);
    char host[HOST_NAME_MAX + 1] = "";
    node_name_own(host);
    json_object_object_add(part, host, answers);
    return part;
}

struct question {
    const char *host; // NULL: this one
    const char *command;
};

static struct json_object *ask_host(const void *context)
{
    const struct question *question = context;
    return question->host != NULL ? host_request_survey(question->host, question->command)
                                  : vm_survey_answer(question->command);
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
    TEXT(ignored, 1); // without corosync the survey is empty: no host has answered
    if (!nodes_read(&nodes, &ignored))
        return survey;
    members_read(&members);
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + SURVEY_MS;
    for (unsigned i = 0; i < nodes.count; i++) {
        struct question question = {i != nodes.own ? nodes.each[i].name : NULL, command};
        if ((members.online & UINT64_C(1) << i) != 0)
            background_begin(&jobs[count++], ask_host, &question);
    }
    for (unsigned i = 0; i < count; i++)
        add_part(survey, background_end(&jobs[i], deadline_ms));
    return survey;
}

void vm_survey_name_folder(struct json_object *survey, const struct vm *vm, const char *host,
                           char name[VM_RUN_NAME_BYTES])
{
    vm_run_name(vm, true, name);
    if (!json_object_object_get_ex(json_object_object_get(survey, host), name, NULL))
        vm_run_name(vm, false, name);
}

struct json_object *vm_survey_find(struct json_object *survey, const struct vm *vm,
                                   const char *host)
{
    char name[VM_RUN_NAME_BYTES];
    vm_survey_name_folder(survey, vm, host, name);
    return json_object_get(json_object_object_get(json_object_object_get(survey, host), name));
}

bool vm_survey_knows(struct json_object *survey, const struct vm *vm, const char *host)
{
    char name[VM_RUN_NAME_BYTES];
    vm_survey_name_folder(survey, vm, host, name);
    return json_object_object_get_ex(json_object_object_get(survey, host), name, NULL);
}

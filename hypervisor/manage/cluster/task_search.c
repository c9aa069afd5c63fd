// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/task_search.h"

#include <string.h>

#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/errors/outdated.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/host_records.h"
#include "hypervisor/manage/records/local_tasks.h"
#include "hypervisor/store/record.h"

enum { ARCHIVES_MS = 4000 };

// From an archive or a host's answer; the caller's, or NULL.
static struct json_object *pick(struct json_object *list, const char *id)
{
    for (unsigned i = 0; i < json_count(list, "tasks"); i++) {
        struct json_object *task = json_element(list, "tasks", i);
        if (strcmp(json_text(task, "id"), id) != 0)
            continue;
        if (!json_object_object_get_ex(task, "result", NULL))
            json_add_text(task, "result", NULL);
        return json_object_get(task);
    }
    return NULL;
}

static struct json_object *search_archives(const void *id)
{
    CLEANUP_PATHS struct paths hosts = {.count = 0};
    struct json_object *task = NULL;
    TEXT(ignored, 1); // the hosts that are up have answered for themselves
    record_list(&task_records, &hosts, &ignored);
    for (size_t i = 0; i < hosts.count && task == NULL; i++) {
        RECORD(archive);
        if (record_find(&archive, &task_records, hosts.each[i], &ignored))
            task = pick(archive.value, id);
    }
    return task;
}

static struct json_object *make_request(const char *id)
{
    struct json_object *request = json_object_new_object();
    json_add_text(request, "what", "tasks");
    json_add_text(request, "id", id);
    return request;
}

// Clears the bits of the hosts that answer.
static struct json_object *ask_hosts(const struct nodes *nodes, uint64_t *which, const char *id)
{
    CLEANUP_JSON struct json_object *request = make_request(id);
    struct json_object *answers[NODES_MAX], *task = NULL;
    host_records_ask_each(nodes, *which, request, answers);
    for (unsigned i = 0; i < nodes->count; i++) {
        task = task ?: pick(answers[i], id);
        if (answers[i] != NULL)
            *which &= ~(UINT64_C(1) << i);
        json_object_put(answers[i]);
    }
    return task;
}

static uint64_t bit_of(const struct nodes *nodes, const char *host)
{
    unsigned index = nodes_find_host(nodes, host);
    return index != NODES_MAX ? UINT64_C(1) << index : 0;
}

struct json_object *task_search(const char *id, const char *host)
{
    static struct nodes nodes;
    uint64_t silent = host_records_nodes(&nodes);
    if (host != NULL && bit_of(&nodes, host) != 0)
        silent &= bit_of(&nodes, host);
    struct json_object *task = ask_hosts(&nodes, &silent, id);
    if (task != NULL)
        return task;
    task = background_run(search_archives, id, ARCHIVES_MS);
    if ((silent & bit_of(&nodes, json_text(task, "node"))) == 0)
        task_interrupt(task, "its host has left the cluster or was restarted");
    // A client that waits for a task knows no such state.
    if (strcmp(json_text(task, "state"), "interrupted") == 0)
        json_add_text(task, "state", "failed");
    return task;
}

bool task_search_cancel(const char *id, const char *host, struct text *why)
{
    CLEANUP_JSON struct json_object *request = make_request(id);
    json_add_flag(request, "cancel", true);
    CLEANUP_JSON struct json_object *answer = host_records_ask(host, request, why);
    if (answer != NULL && !json_flag(answer, "cancelled"))
        text_fail(why, CODE_OTHER_RELEASE, "%s: " OUTDATED_HOST, host);
    return json_flag(answer, "cancelled");
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/cluster/host_records.h"

#include "base/host/clock.h"
#include "base/host/node_name.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/members.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/records/record_answer.h"

enum { ONE_MS = 10000, EACH_MS = 4000, WHY_BYTES = 1000 };

struct question {
    const char *host;
    struct json_object *request;
};

uint64_t host_records_nodes(struct nodes *nodes)
{
    struct members members;
    TEXT(ignored, 1); // without corosync, this host counts as the only one
    if (nodes_read(nodes, &ignored)) {
        members_read(&members);
        return members.online | UINT64_C(1) << nodes->own;
    }
    *nodes = (struct nodes){.count = 1};
    node_name_own(nodes->each[0].name);
    return 1;
}

static unsigned find(const struct nodes *nodes, const char *host, struct text *why)
{
    unsigned index = nodes_find_host(nodes, host);
    if (index == NODES_MAX)
        nodes_find(nodes, host, why); // for its message
    return index;
}

bool host_records_find(const char *host, char name[NODE_TEXT_BYTES], struct text *why)
{
    static struct nodes nodes;
    host_records_nodes(&nodes);
    unsigned index = find(&nodes, host, why);
    if (index != NODES_MAX)
        text_copy(name, NODE_TEXT_BYTES, nodes.each[index].name);
    return index != NODES_MAX;
}

static struct json_object *ask_listener(const void *context)
{
    const struct question *question = context;
    TEXT(why, WHY_BYTES);
    struct json_object *answer = host_request_record(question->host, question->request, &why);
    if (answer == NULL) {
        answer = json_object_new_object();
        host_request_add_error(answer, &why);
        json_add_flag(answer, "names_host", true);
    }
    return answer;
}

// Takes `answer` over, and returns it unless it is a failure.
static struct json_object *accept_answer(const char *host, struct json_object *answer,
                                         struct text *why)
{
    const char *error = json_text_or(answer, "error", NULL);
    if (answer != NULL && error == NULL)
        return answer;
    if (answer == NULL)
        text_fail(why, CODE_HOST_SILENT, "%s does not answer", host);
    else if (json_flag(answer, "names_host"))
        text_fail(why, host_request_code_of(answer), "%s", error);
    else
        text_fail(why, host_request_code_of(answer), "%s: %s", host, error);
    json_object_put(answer);
    return NULL;
}

struct json_object *host_records_ask(const char *host, struct json_object *request,
                                     struct text *why)
{
    static struct nodes nodes;
    uint64_t online = host_records_nodes(&nodes);
    unsigned index = find(&nodes, host, why);
    if (index == NODES_MAX)
        return NULL;
    const struct question question = {nodes.each[index].name, request};
    if ((online >> index & 1) == 0) {
        text_fail(why, CODE_HOST_SILENT, "%s is offline", question.host);
        return NULL;
    }
    struct json_object *answer = index == nodes.own
                                     ? record_answer(request)
                                     : background_run(ask_listener, &question, ONE_MS);
    return accept_answer(question.host, answer, why);
}

void host_records_ask_each(const struct nodes *nodes, uint64_t which, struct json_object *request,
                           struct json_object *answers[NODES_MAX])
{
    struct background jobs[NODES_MAX];
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + EACH_MS;
    TEXT(ignored, 1); // the caller sees NULL for a host that has failed
    for (unsigned i = 0; i < nodes->count; i++) {
        if ((which >> i & 1) != 0 && i != nodes->own)
            background_begin(&jobs[i], ask_listener,
                             &(struct question){nodes->each[i].name, request});
    }
    for (unsigned i = 0; i < NODES_MAX; i++) {
        answers[i] = NULL;
        if (i >= nodes->count || (which >> i & 1) == 0)
            continue;
        struct json_object *answer =
            i == nodes->own ? record_answer(request) : background_end(&jobs[i], deadline_ms);
        answers[i] = accept_answer(nodes->each[i].name, answer, &ignored);
    }
}

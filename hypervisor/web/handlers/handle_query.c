// SPDX-License-Identifier: Apache-2.0
// Requests that are answered with what a command prints.
#include <poll.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/api/openapi.h"
#include "hypervisor/web/broker/access.h"
#include "hypervisor/web/broker/arguments.h"
#include "hypervisor/web/broker/child.h"
#include "hypervisor/web/broker/query_cache.h"
#include "hypervisor/web/handlers/handlers.h"

enum {
    EXIT_USAGE = 2,
    EXIT_FINDINGS = 4, // of lunfs doctor
    EXIT_SKIPPED = 5,
    REPLY_DEPTH = 16,
    METRICS_MS = 8000, // Prometheus waits for 10 s
};

// The output, which the caller frees. On NULL it has refused the request.
static char *run(struct request *request, const struct cli_request *call, size_t *length)
{
    CLEANUP_CHILD struct child child = {0};
    TEXT(why, PATH_MAX);
    if (!web_child_run(&child, request, call, &why)) {
        request_refuse_why(request, child.pid != 0 ? 504 : 500, &why);
        return NULL;
    }
    if (child.status != 0 && child.status != EXIT_FINDINGS && child.status != EXIT_SKIPPED) {
        web_child_add_failure(&child, &why);
        request_refuse_why(request, child.status == EXIT_USAGE ? 400 : 409, &why);
        return NULL;
    }
    char *output = web_child_output(&child, length);
    if (output == NULL)
        request_refuse(request, 500, "the reply would have more than %d bytes", WEB_OUTPUT_BYTES);
    return output;
}

static bool has_hung_up(const struct request *request)
{
    return poll(&(struct pollfd){request->channel, POLLRDHUP, 0}, 1, 0) > 0;
}

static char *run_or_share(struct request *request, const struct cli_request *call, size_t *length)
{
    struct query_cache cache;
    char *output = query_cache_open(&cache, call, request->match.route, length);
    // Callers that gave up behind a hanging command must not each run it again.
    if (output == NULL && !has_hung_up(request)) {
        output = run(request, call, length);
        if (output != NULL)
            query_cache_store(&cache, output, *length);
    }
    query_cache_close(&cache);
    return output;
}

static void reply_with_output(struct request *request, const char *type, const char *last_operand)
{
    ARGUMENTS(arguments);
    size_t length;
    if (!arguments_build(request, NULL, &arguments))
        return;
    if (last_operand != NULL)
        cli_request_add(&arguments.call, NULL, last_operand);
    CLEANUP_FREE char *output = run_or_share(request, &arguments.call, &length);
    if (output != NULL)
        request_reply_bytes(request, type, output, length);
}

// The newest events of the cluster may all be of other VMs, so "last" is applied afterwards.
static void reply_filtered(struct request *request)
{
    ARGUMENTS(arguments);
    size_t length;
    struct json_object *last = json_object_get(json_object_object_get(request->values, "last"));
    json_object_object_del(request->values, "last");
    CLEANUP_FREE char *output = arguments_build(request, NULL, &arguments)
                                    ? run_or_share(request, &arguments.call, &length)
                                    : NULL;
    json_object_object_add(request->values, "last", last);
    struct json_object *reply =
        output != NULL ? members_parse(output, length, REPLY_DEPTH, NULL) : NULL;
    if (reply != NULL) {
        access_filter_reply(request, reply);
        request_reply_json(request, 200, reply, NULL);
    } else if (output != NULL) {
        request_refuse(request, 500, "the command has printed no JSON");
    }
}

void handle_query(struct request *request)
{
    if (request->caller.role == ROLE_NONE && route_scope(request->match.route) == SCOPE_FILTERED)
        reply_filtered(request);
    else
        reply_with_output(request, "application/json", NULL);
}

void handle_screenshot(struct request *request)
{
    reply_with_output(request, "image/png", "-");
}

// One program that fails must not cost the metrics of the other.
void handle_metrics(struct request *request)
{
    static const struct cli_request calls[] = {{.name = "lunfs metrics"},
                                               {.name = "lunvm metrics"}};
    struct child children[2] = {{0}};
    CLEANUP_FREE char *all = NULL;
    size_t all_length = 0;
    TEXT(why, PATH_MAX);
    for (size_t i = 0; i < 2; i++)
        web_child_start(&children[i], request, &calls[i], -1, -1, &why);
    for (size_t i = 0; i < 2; i++) {
        size_t length = 0;
        bool has_ended = child_wait(&children[i], METRICS_MS / 2);
        CLEANUP_FREE char *output = has_ended ? web_child_output(&children[i], &length) : NULL;
        if (output != NULL && length > 0 && children[i].status == 0) {
            all = memory_resize(all, all_length + length, 1);
            memcpy(all + all_length, output, length);
            all_length += length;
        } else {
            text_add(&why, "%s`%s`: ", why.length > 0 ? "; " : "", calls[i].name);
            if (has_ended)
                web_child_add_failure(&children[i], &why);
            else
                text_add(&why, "no result in time");
        }
    }
    if (all != NULL)
        request_reply_bytes(request, "text/plain; version=0.0.4; charset=utf-8", all, all_length);
    else
        request_refuse_why(request, 503, &why);
    if (why.length > 0)
        escape_fprintf(stderr, "%s\n", why.bytes);
    child_release(&children[0]);
    child_release(&children[1]);
}

void handle_openapi(struct request *request)
{
    request_reply_json(request, 200, openapi_make(), NULL);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/manage/alerts/apprise.h"

#include <signal.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/child.h"
#include "base/json.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/manage/alerts/destination.h"
#include "hypervisor/manage/alerts/message.h"
#include "hypervisor/manage/alerts/transfer.h"

// Within the program, so that an upgrade cannot give a running monitor another version of it.
static const char apprise_bridge[] = {
#embed "apprise_bridge.py" suffix(, 0)
};

static enum delivery judge(struct json_object *answer, struct text *why)
{
    const char *outcome = json_text(answer, "outcome");
    if (strcmp(outcome, "ok") == 0)
        return DELIVERY_SENT;
    if (strcmp(outcome, "status") == 0)
        return transfer_judge_status(json_signed(answer, "detail"), why);
    text_fail(why, strcmp(outcome, "invalid") == 0 ? CODE_USAGE : CODE_DELIVERY, "%s",
              json_text_or(answer, "detail", "apprise has failed, or has not ended in time"));
    return answer == NULL || strcmp(outcome, "rejected") == 0 ? DELIVERY_REJECTED : DELIVERY_FAILED;
}

static enum delivery run(const struct destination *destination, struct json_object *request,
                         struct text *why)
{
    json_add_text(request, "url", destination->service_url);
    json_add_flag(request, "verify", destination->verify);
    json_add_text(request, "proxy", destination->proxy);
    json_add_text(request, "proxy_login", destination->proxy_login);
    CLEANUP_FREE char *input = escape_json(json_object_to_json_string(request));
    const struct child_options options = {.input_text = input,
                                          .output = CHILD_CAPTURED,
                                          .errors = CHILD_NOTHING,
                                          .environment =
                                              CHILD_ARGUMENTS("PATH=/usr/bin", "LC_ALL=C.UTF-8"),
                                          .directory = "/",
                                          .death_signal = SIGKILL,
                                          .closes_files = true};
    CLEANUP_CHILD struct child child = {0};
    int error = child_start(&child, CHILD_ARGUMENTS("/usr/bin/python3", "-I", "-c", apprise_bridge),
                            &options);
    CLEANUP_JSON struct json_object *answer = error == 0 && child_finish(&child, DELIVERY_S * 1000)
                                                  ? child_read_json(child.output)
                                                  : NULL;
    if (error != -ENOENT && strcmp(json_text(answer, "outcome"), "missing") != 0)
        return judge(answer, why);
    text_fail(why, CODE_PROGRAM_MISSING, "apprise is missing; install that package on every host");
    return DELIVERY_FAILED;
}

bool apprise_check(const struct destination *destination, struct text *why)
{
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    return run(destination, request, why) == DELIVERY_SENT;
}

// That of the most urgent notice.
static const char *choose_type(struct json_object *batch)
{
    static const char *const types[] = {
        [RANK_INFO] = "info", [RANK_WARNING] = "warning", [RANK_ERROR] = "failure"};
    struct json_object *notice = message_find_most_urgent(batch);
    return message_is_resolved(notice) ? "success" : types[level_rank(json_text(notice, "level"))];
}

enum delivery apprise_send(const struct destination *destination, struct json_object *batch,
                           struct text *why)
{
    CLEANUP_JSON struct json_object *request = json_object_new_object();
    CLEANUP_FREE char *text = message_make_text(batch);
    json_add_text(request, "text", text);
    json_add_text(request, "type", choose_type(batch));
    json_add_number(request, "notices", json_count(batch, "notices"));
    return run(destination, request, why);
}

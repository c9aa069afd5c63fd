// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/handlers/worker.h"

#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/web/api/channel.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/access.h"
#include "hypervisor/web/broker/caller.h"
#include "hypervisor/web/broker/declaring.h"
#include "hypervisor/web/broker/state.h"
#include "hypervisor/web/handlers/handlers.h"

static void (*const handlers[HANDLER_COUNT])(struct request *) = {
    [HANDLER_QUERY] = handle_query,
    [HANDLER_TASK] = handle_task,
    [HANDLER_LOGIN] = handle_login,
    [HANDLER_SESSION] = handle_session,
    [HANDLER_LOGOUT] = handle_logout,
    [HANDLER_TOKENS] = handle_tokens,
    [HANDLER_TOKEN_CREATE] = handle_token_create,
    [HANDLER_TOKEN_REVOKE] = handle_token_revoke,
    [HANDLER_USERS] = handle_users,
    [HANDLER_GROUPS] = handle_groups,
    [HANDLER_POLICY] = handle_policy,
    [HANDLER_CERTIFICATE] = handle_certificate,
    [HANDLER_ACCOUNT] = handle_account,
    [HANDLER_STATUS] = handle_status,
    [HANDLER_STREAM] = handle_stream,
    [HANDLER_INVENTORY] = handle_inventory,
    [HANDLER_TASKS] = handle_tasks,
    [HANDLER_TASK_SHOW] = handle_task_show,
    [HANDLER_TASK_CANCEL] = handle_task_cancel,
    [HANDLER_FILES] = handle_files,
    [HANDLER_UPLOAD] = handle_upload,
    [HANDLER_DOWNLOAD] = handle_download,
    [HANDLER_EXTRACT] = handle_extract,
    [HANDLER_UPLOAD_CHECK] = handle_upload,
    [HANDLER_DIRECTORY_CREATE] = handle_directory_create,
    [HANDLER_FILE_DELETE] = handle_file_delete,
    [HANDLER_SCREENSHOT] = handle_screenshot,
    [HANDLER_SCREEN] = handle_screen,
    [HANDLER_SERIAL] = handle_serial,
    [HANDLER_METRICS] = handle_metrics,
    [HANDLER_OPENAPI] = handle_openapi,
};

static bool find_route(struct request *request, struct json_object *head)
{
    const char *method = json_string(head, "method"), *path = json_string(head, "path");
    request->caller.address = json_string(head, "address");
    if (method == NULL || path == NULL || request->caller.address == NULL)
        return request_refuse(request, 400, "invalid request");
    int status = route_find(method, path, &request->match);
    return status == 0 || request_refuse(request, status, "no such route");
}

static bool refuse_unenrolled(struct request *request)
{
    TEXT(why, 200);
    text_fail(&why, CODE_API_SECOND_FACTOR,
              "this cluster requires a second factor; set one up in the console first");
    return request_refuse_why(request, 403, &why);
}

static bool identify(struct request *request, struct json_object *head)
{
    struct caller *caller = &request->caller;
    const struct route *route = request->match.route;
    struct text origin;
    text_init(&origin, caller->origin, sizeof(caller->origin));
    text_add(&origin, "web %s", caller->address);
    if (route->role == ROLE_NONE)
        return true;
    caller->token = json_string(head, "token");
    caller->session = caller->token == NULL ? json_string(head, "session") : NULL;
    bool is_known = caller_identify(caller, route);
    if (caller->is_degraded && access_role_for(caller, route) < route->role)
        return request_refuse(request, 503,
                              "this node cannot check the %s, because it cannot read a volume%s%s",
                              caller->token != NULL ? "token" : "permissions",
                              caller->doubt[0] != '\0' ? ": " : "", caller->doubt);
    if (!is_known)
        return request_refuse(request, 401,
                              caller->token != NULL ? "the token is invalid, expired or revoked"
                                                    : "the session has ended; log in again");
    if (caller->token != NULL)
        text_add(&origin, " token %.*s", ID_LENGTH, strchr(caller->token, '_') + 1);
    if (caller->session != NULL && strcmp(route->method, "GET") != 0 &&
        !state_secrets_equal(json_string(head, "csrf"), caller->csrf))
        return request_refuse(request, 403, "the header X-CSRF-Token is missing or wrong");
    return !caller->must_enrol || route->is_for_enrolment || refuse_unenrolled(request);
}

// The front's second message, or NULL if it has refused the request itself.
static struct json_object *exchange_role(struct request *request)
{
    CLEANUP_JSON struct json_object *identity = json_object_new_object();
    json_add_text(identity, "role",
                  role_name(access_role_for(&request->caller, request->match.route)));
    return channel_send(request->channel, identity) ? channel_receive(request->channel) : NULL;
}

static bool accept_request(struct request *request, struct json_object *head,
                           struct json_object *rest)
{
    const struct route *route = request->match.route;
    struct json_object *body = json_object_object_get(rest, "body");
    size_t length = (size_t)json_object_get_string_len(body);
    TEXT(why, 400);
    if (!access_admit(request))
        return false;
    request->upload_bytes = member_number(rest, "upload_bytes");
    if (length > WEB_BODY_BYTES || request->upload_bytes < 0)
        return request_refuse(request, 413, "the body is too large");
    request->values = fields_read(route, json_object_object_get(head, "query"),
                                  json_object_get_string(body), length, &why);
    if (request->values == NULL)
        return request_refuse_why(request, 400, &why);
    return (!route->declares || declaring_prepare(request)) && access_admit_values(request);
}

void worker_serve(int channel, const char *programs)
{
    CLEANUP_FREE struct request *request = memory_new(sizeof(*request));
    request->channel = channel;
    request->programs = programs;
    channel_set_timeout(channel, WEB_REPLY_S);
    CLEANUP_JSON struct json_object *head = channel_receive(channel);
    CLEANUP_JSON struct json_object *rest =
        head != NULL && find_route(request, head) && identify(request, head)
            ? exchange_role(request)
            : NULL;
    if (rest != NULL && accept_request(request, head, rest))
        handlers[request->match.route->handler](request);
    json_object_put(request->values);
    shutdown(channel, SHUT_RDWR); // a child that hangs on a volume may have a copy
}

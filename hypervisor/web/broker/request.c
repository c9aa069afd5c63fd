// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/broker/request.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/escape.h"
#include "base/host/path_beneath.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/api/channel.h"
#include "hypervisor/web/api/members.h"

bool request_reply_head(struct request *request, int status, const char *type, int64_t length,
                        struct json_object *head)
{
    CLEANUP_JSON struct json_object *message = head != NULL ? head : json_object_new_object();
    json_add_number(message, "status", (uint64_t)status);
    json_add_text(message, "type", type);
    json_add_signed(message, "length", length);
    return channel_send(request->channel, message);
}

void request_reply_bytes(struct request *request, const char *type, const char *bytes,
                         size_t length)
{
    if (request_reply_head(request, 200, type, (int64_t)length, NULL))
        channel_write(request->channel, bytes, length);
}

void request_reply_json(struct request *request, int status, struct json_object *value,
                        struct json_object *head)
{
    if (value == NULL) {
        request_reply_head(request, status, NULL, 0, head);
        return;
    }
    CLEANUP_FREE char *text = members_to_text(value);
    size_t length = strlen(text);
    json_object_put(value);
    text[length++] = '\n';
    if (request_reply_head(request, status, "application/json", (int64_t)length, head))
        channel_write(request->channel, text, length);
}

bool request_refuse(struct request *request, int status, const char *format, ...)
{
    TEXT(sentence, 2 * PATH_MAX);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    return request_refuse_why(request, status, &sentence);
}

bool request_refuse_why(struct request *request, int status, const struct text *why)
{
    request_reply_json(request, status, members_error(status, why->code, why->bytes), NULL);
    return false;
}

static int status_of(int error)
{
    switch (error) {
    case ENOENT:
        return 404;
    case ENOTDIR:
    case ENXIO:
    case ENAMETOOLONG:
    case ELOOP:
        return 400;
    case ENOSPC:
    case EDQUOT:
        return 507;
    case EIO:
    case ENOTCONN:
        return 503;
    default:
        return 409;
    }
}

bool request_refuse_errno(struct request *request, const char *path, int error)
{
    return request_refuse(request, status_of(error), "%s: %s", path,
                          path_beneath_error_text(-error));
}

void request_record(const struct request *request, enum event_level level, const char *kind,
                    const char *path, const char *format, ...)
{
    const struct caller *caller = &request->caller;
    TEXT(sentence, EVENT_MESSAGE_BYTES);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    escape_fprintf(stderr, "%s (%s): %s\n", caller->user[0] != '\0' ? caller->user : "-",
                   caller->origin, sentence.bytes);
    event_post(path, &(struct event_post){
                         .kind = kind,
                         .message = sentence.bytes,
                         .vm = request->vm[0] != '\0' ? basename(request->vm) : NULL,
                         .vm_id = request->vm_id,
                         .user = caller->user,
                         .origin = caller->origin,
                         .level = level,
                     });
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/qmp.h"

#include <errno.h>
#include <stdbool.h>
#include <string.h>

#include "base/check.h"
#include "base/json.h"

// --- requests ------------------------------------------------------------------------------------

// NULL: a request is well-formed.
static const char *look_through(struct json_object *whole, struct qmp_request *request)
{
    struct json_object *command = NULL;
    if (!json_object_is_type(whole, json_type_object))
        return "a request must be a JSON object";
    json_object_object_foreach(whole, name, value)
    {
        if (strcmp(name, "execute") == 0)
            command = value;
        else if (strcmp(name, "arguments") == 0)
            request->arguments = value;
        else if (strcmp(name, "id") == 0)
            request->id = value;
        else
            return "a request may have only the members execute, arguments and id";
    }
    if (!json_object_is_type(command, json_type_string))
        return "a request must name a command in \"execute\"";
    if (request->arguments != NULL && !json_object_is_type(request->arguments, json_type_object))
        return "\"arguments\" must be a JSON object";
    request->command = json_object_get_string(command);
    return NULL;
}

int qmp_take(const char *bytes, size_t count, struct qmp_request *request, const char **why)
{
    CHECK(count <= QMP_REQUEST_BYTES_MAX);
    struct json_parsed parsed =
        json_parse(bytes, count, QMP_DEPTH_MAX, JSON_TOKENER_ALLOW_TRAILING_CHARS);
    *request = (struct qmp_request){.whole = parsed.value};
    if (parsed.error != json_tokener_success)
        return parsed.error == json_tokener_continue ? 0 : -EINVAL;
    *why = look_through(parsed.value, request);
    return (int)parsed.end;
}

void qmp_request_deinit(struct qmp_request *request)
{
    json_object_put(request->whole);
    *request = (struct qmp_request){.whole = NULL};
}

// --- answers -------------------------------------------------------------------------------------

static struct json_object *with_id(struct json_object *answer, struct json_object *id)
{
    if (id != NULL)
        json_object_object_add(answer, "id", json_object_get(id));
    return answer;
}

static struct json_object *wrap(const char *name, struct json_object *value)
{
    struct json_object *object = json_object_new_object();
    json_object_object_add(object, name, value != NULL ? value : json_object_new_object());
    return object;
}

// The version is that of the QMP whose commands and events these are.
struct json_object *qmp_greeting(void)
{
    struct json_object *number = json_object_new_object(), *version = wrap("qemu", number),
                       *greeting = wrap("version", version);
    json_add_signed(number, "major", 7);
    json_add_signed(number, "minor", 2);
    json_add_signed(number, "micro", 0);
    json_add_text(version, "package", "lunvm");
    json_add_array(greeting, "capabilities");
    return wrap("QMP", greeting);
}

struct json_object *qmp_return(struct json_object *result, struct json_object *id)
{
    return with_id(wrap("return", result), id);
}

struct json_object *qmp_error(const char *class, int code, const char *why, struct json_object *id)
{
    struct json_object *error = wrap("class", json_object_new_string(class));
    json_add_text(error, "desc", why);
    json_add_signed(error, "code", code);
    return with_id(wrap("error", error), id);
}

struct json_object *qmp_event(const char *name, struct json_object *data, struct timespec when)
{
    struct json_object *event = wrap("event", json_object_new_string(name)),
                       *timestamp = wrap("seconds", json_object_new_int64(when.tv_sec));
    json_add_signed(timestamp, "microseconds", when.tv_nsec / 1000);
    if (data != NULL)
        json_object_object_add(event, "data", data);
    json_object_object_add(event, "timestamp", timestamp);
    return event;
}

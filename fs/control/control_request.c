// SPDX-License-Identifier: Apache-2.0
#include "fs/control/control_request.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/json.h"
#include "fs/protocol/control_protocol.h"

// NULL if the bytes are not one object.
static struct json_object *parse_object(const char *line, size_t length)
{
    struct json_object *object = json_parse(line, length, CONTROL_DEPTH_MAX, 0).value;
    if (json_object_is_type(object, json_type_object))
        return object;
    json_object_put(object);
    return NULL;
}

bool control_request_parse(const char *line, size_t length, struct control_request *request,
                           const char **why)
{
    struct json_object *verb, *arguments, *object = parse_object(line, length);
    *why = NULL;
    if (object == NULL) {
        *why = "invalid request: expected one JSON object on one line";
    } else if (!json_object_object_get_ex(object, "verb", &verb) ||
               !json_object_is_type(verb, json_type_string)) {
        *why = "invalid request: the member `verb` is missing";
    } else if (json_object_object_get_ex(object, "arguments", &arguments) &&
               !json_object_is_type(arguments, json_type_object)) {
        *why = "invalid request: `arguments` is not an object";
    } else {
        request->verb = strdup(json_object_get_string(verb));
        CHECK(request->verb != NULL);
        request->arguments =
            arguments != NULL ? json_object_get(arguments) : json_object_new_object();
    }
    json_object_put(object);
    return *why == NULL;
}

void control_request_deinit(struct control_request *request)
{
    free(request->verb);
    json_object_put(request->arguments);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/api/openapi.h"

#include <stdarg.h>
#include <string.h>

#include "base/check.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/route.h"

// The files of schemas/, one after the other; see hypervisor/module.mk.
__asm__(".pushsection .rodata\n"
        "openapi_parts: .incbin \"schemas.joined\"\n"
        ".byte 0\n"
        ".popsection");
extern const char openapi_parts[];

// JSON from a format with ' for ". The arguments contain no quotes.
__attribute__((format(printf, 1, 2))) static struct json_object *literal(const char *format, ...)
{
    TEXT(json, 600);
    va_list arguments;
    va_start(arguments, format);
    text_add_arguments(&json, format, arguments);
    va_end(arguments);
    struct json_object *value = json_tokener_parse(json.bytes);
    CHECK(value != NULL);
    return value;
}

static struct json_object *part_of(struct json_object *object, const char *name)
{
    if (!json_object_object_get_ex(object, name, NULL))
        json_add_object(object, name);
    return json_object_object_get(object, name);
}

// --- requests ------------------------------------------------------------------------------------

static struct json_object *schema_of(const struct field *field)
{
    static const char *const types[FIELD_NEW_BACKUP + 1] = {
        [FIELD_FLAG] = "'boolean'",
        [FIELD_NUMBER] = "'integer'",
        [FIELD_TEXT] = "['string', 'integer']",
        [FIELD_DISK] = "['string', 'integer']",
        [FIELD_OWN_DISK] = "['string', 'integer']",
        [FIELD_SWITCH] = "['string', 'boolean']"};
    const char *type = types[field->kind] != NULL ? types[field->kind] : "'string'";
    struct json_object *schema =
        field->repeats ? literal("{'type': 'array', 'maxItems': %d, 'items': {'type': %s}}",
                                 WEB_LIST_ITEMS, type)
                       : literal("{'type': %s}", type);
    json_add_text(schema, "description", field->help);
    if (field->option != NULL)
        json_add_text(schema, "x-option", field->option);
    return schema;
}

static struct json_object *parameters_of(const struct route *route)
{
    struct json_object *all = json_object_new_array();
    for (const char *at = strchr(route->path, '{'); at != NULL; at = strchr(at + 1, '{'))
        json_object_array_add(all, literal("{'$ref': '#/components/parameters/%.*s'}",
                                           (int)strcspn(at + 1, "}"), at + 1));
    if (route_can_wait(route))
        json_object_array_add(all, literal("{'$ref': '#/components/parameters/wait'}"));
    for (size_t i = 0; !route_has_body(route) && route_field_at(route, i) != NULL; i++) {
        const struct field *field = route_field_at(route, i);
        struct json_object *parameter = literal("{'name': '%s', 'in': 'query'}", field->name);
        json_add_flag(parameter, "required", field->is_required);
        json_object_object_add(parameter, "schema", schema_of(field));
        json_object_array_add(all, parameter);
    }
    return all;
}

static struct json_object *body_of(const struct route *route)
{
    struct json_object *body = json_object_new_object();
    struct json_object *schema =
        literal("{'type': 'object', 'additionalProperties': false, 'required': []}");
    struct json_object *required = json_object_object_get(schema, "required");
    for (size_t i = 0; route_field_at(route, i) != NULL; i++) {
        const struct field *field = route_field_at(route, i);
        json_object_object_add(part_of(schema, "properties"), field->name, schema_of(field));
        if (field->is_required)
            json_append_text(required, field->name);
    }
    json_add_flag(body, "required", json_object_array_length(required) > 0);
    json_object_object_add(part_of(part_of(body, "content"), "application/json"), "schema", schema);
    return body;
}

// --- replies -------------------------------------------------------------------------------------

static void add_shared(struct json_object *replies, const char *status, const char *name)
{
    json_object_object_add(replies, status, literal("{'$ref': '#/components/responses/%s'}", name));
}

static struct json_object *replies_of(const struct route *route)
{
    static const struct {
        const char *status, *shared;
    } special[HANDLER_COUNT] = {
        [HANDLER_TASK] = {"200", "Succeeded"},    [HANDLER_LOGOUT] = {"204", "Done"},
        [HANDLER_TOKEN_CREATE] = {"201", NULL},   [HANDLER_TOKEN_REVOKE] = {"204", "Done"},
        [HANDLER_STREAM] = {"200", "Stream"},     [HANDLER_TASK_CANCEL] = {"202", NULL},
        [HANDLER_UPLOAD] = {"201", NULL},         [HANDLER_DIRECTORY_CREATE] = {"201", NULL},
        [HANDLER_DOWNLOAD] = {"200", "File"},     [HANDLER_FILE_DELETE] = {"204", "Done"},
        [HANDLER_UPLOAD_CHECK] = {"204", "Done"}, [HANDLER_SCREENSHOT] = {"200", "Image"},
        [HANDLER_SCREEN] = {"101", "WebSocket"},  [HANDLER_SERIAL] = {"101", "WebSocket"},
        [HANDLER_METRICS] = {"200", "Metrics"},   [HANDLER_EXTRACT] = {"200", "File"},
    };
    const char *status = special[route->handler].status, *shared = special[route->handler].shared;
    struct json_object *replies = json_object_new_object();
    CHECK((shared == NULL) != (route->schema == NULL));
    if (shared != NULL)
        add_shared(replies, status, shared);
    else
        json_object_object_add(replies, status != NULL ? status : "200",
                               literal("{'description': 'Success', 'content': {'application/json': "
                                       "{'schema': {'$ref': '#/components/schemas/%s'}}}}",
                                       route->schema));
    if (route->handler == HANDLER_TASK) {
        add_shared(replies, "202", "Running");
        add_shared(replies, "409", "Failed");
    }
    add_shared(replies, "default", "Error");
    return replies;
}

// --- the document --------------------------------------------------------------------------------

static struct json_object *operation_of(const struct route *route)
{
    static const char *const scopes[] = {
        [SCOPE_CLUSTER] = "cluster", [SCOPE_VM] = "vm", [SCOPE_FILTERED] = "filtered"};
    struct json_object *operation = json_object_new_object();
    json_add_text(operation, "operationId", route->id);
    json_add_text(operation, "summary", route->summary);
    json_add_text(operation, "x-role", role_name(route->role));
    json_add_text(operation, "x-scope", scopes[route_scope(route)]);
    if (route->command != NULL)
        json_add_text(operation, "x-command", route->command);
    if (route->role == ROLE_NONE)
        json_add_array(operation, "security");
    json_object_object_add(operation, "parameters", parameters_of(route));
    if (route->handler == HANDLER_UPLOAD)
        json_object_object_add(
            operation, "requestBody",
            literal("{'required': true, 'content': {'application/octet-stream': {}}}"));
    else if (route_has_body(route) && route->fields[0] != NULL)
        json_object_object_add(operation, "requestBody", body_of(route));
    json_object_object_add(operation, "responses", replies_of(route));
    return operation;
}

// Adds the members of `part` to `whole`. Only the two top levels of names may be in both, as
// "components" and its "schemas" are.
static void merge(struct json_object *whole, struct json_object *part, int shared_levels)
{
    json_object_object_foreach(part, name, value)
    {
        struct json_object *existing = json_object_object_get(whole, name);
        CHECK(existing == NULL || shared_levels > 0);
        if (existing != NULL)
            merge(existing, value, shared_levels - 1);
        else
            json_object_object_add(whole, name, json_object_get(value));
    }
}

static struct json_object *merge_parts(void)
{
    struct json_object *document = json_object_new_object();
    for (const char *at = strchr(openapi_parts, '{'); at != NULL; at = strchr(at, '{')) {
        struct json_parsed part = json_parse(at, strlen(at), JSON_TOKENER_DEFAULT_DEPTH,
                                             JSON_TOKENER_ALLOW_TRAILING_CHARS);
        CHECK(part.value != NULL);
        merge(document, part.value, 2);
        json_object_put(part.value);
        at += part.end;
    }
    return document;
}

// What is read has the very schema of what is written.
static void add_declaration(struct json_object *document, const struct route *route)
{
    CLEANUP_JSON struct json_object *body = body_of(route);
    struct json_object *schema =
        part_of(part_of(part_of(body, "content"), "application/json"), "schema");
    json_object_object_del(schema, "additionalProperties"); // a reply may gain members
    json_object_object_add(part_of(part_of(document, "components"), "schemas"), "VmDeclaration",
                           json_object_get(schema));
}

struct json_object *openapi_make(void)
{
    struct json_object *document = merge_parts();
    for (size_t i = 0; route_at(i) != NULL; i++) {
        const struct route *route = route_at(i);
        char method[8];
        text_copy(method, sizeof(method), route->method);
        for (char *letter = method; *letter != '\0'; letter++)
            *letter = (char)(*letter - 'A' + 'a');
        json_object_object_add(part_of(part_of(document, "paths"), route->path), method,
                               operation_of(route));
        if (route->declares)
            add_declaration(document, route);
    }
    return document;
}

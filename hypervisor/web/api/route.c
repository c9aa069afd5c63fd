// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/api/route.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/text.h"

const struct route *route_at(size_t index)
{
    const struct route *const tables[] = {routes_service, routes_cluster,    routes_monitor,
                                          routes_alerts,  routes_storage,    routes_vms,
                                          routes_people,  routes_filing,     routes_inventory,
                                          routes_import,  routes_protection, routes_tolerance};
    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
        for (const struct route *route = tables[i]; route->method != NULL; route++) {
            if (index-- == 0)
                return route;
        }
    }
    return NULL;
}

const struct field *route_field_at(const struct route *route, size_t index)
{
    for (size_t i = 0; i < ROUTE_FIELD_SETS && route->fields[i] != NULL; i++) {
        for (const struct field *field = route->fields[i]; field->name != NULL; field++) {
            if (index-- == 0)
                return field;
        }
    }
    return NULL;
}

const struct field *route_find_field(const struct route *route, const char *name)
{
    for (size_t i = 0;; i++) {
        const struct field *field = route_field_at(route, i);
        if (field == NULL || strcmp(field->name, name) == 0)
            return field;
    }
}

bool route_has_body(const struct route *route)
{
    return strcmp(route->method, "GET") != 0 && strcmp(route->method, "DELETE") != 0 &&
           route->handler != HANDLER_UPLOAD;
}

bool route_can_wait(const struct route *route)
{
    return route->handler == HANDLER_TASK || route->handler == HANDLER_TASK_SHOW;
}

bool route_is_websocket(const struct route *route)
{
    return route->handler == HANDLER_SCREEN || route->handler == HANDLER_SERIAL;
}

enum scope route_scope(const struct route *route)
{
    if (strstr(route->path, "{vm}") != NULL &&
        (route->role < ROLE_ADMINISTRATOR || route->is_filtered))
        return SCOPE_VM;
    return route->is_filtered ? SCOPE_FILTERED : SCOPE_CLUSTER;
}

bool route_files_vm(const struct route *route)
{
    return route->declares || route_find_field(route, "untag") != NULL;
}

bool percent_decode(const char *from, size_t length, char *to, size_t capacity)
{
    size_t count = 0;
    for (size_t i = 0; i < length; i++) {
        char byte = from[i];
        if (byte == '%') {
            if (length - i < 3 || !isxdigit((unsigned char)from[i + 1]) ||
                !isxdigit((unsigned char)from[i + 2]))
                return false;
            byte = (char)strtoul((const char[]){from[i + 1], from[i + 2], '\0'}, NULL, 16);
            i += 2;
        }
        if (byte == '\0' || count + 1 >= capacity)
            return false;
        to[count++] = byte;
    }
    to[count] = '\0';
    return true;
}

static bool path_fits(const char *pattern, const char *path, struct route_match *match)
{
    match->parameter_count = 0;
    while (*pattern == '/' && *path == '/') {
        size_t wanted = strcspn(++pattern, "/"), given = strcspn(++path, "/");
        if (*pattern == '{') {
            size_t index = match->parameter_count++;
            CHECK(index < ROUTE_PARAMETERS && wanted <= ROUTE_NAME_BYTES);
            text_copy(match->parameters[index].name, wanted - 1, pattern + 1);
            if (given == 0 ||
                !percent_decode(path, given, match->parameters[index].value, PATH_MAX))
                return false;
        } else if (wanted != given || memcmp(pattern, path, given) != 0) {
            return false;
        }
        pattern += wanted;
        path += given;
    }
    return *pattern == '\0' && *path == '\0';
}

int route_find(const char *method, const char *path, struct route_match *match)
{
    struct text allowed;
    text_init(&allowed, match->allowed, sizeof(match->allowed));
    for (size_t i = 0; (match->route = route_at(i)) != NULL; i++) {
        if (!path_fits(match->route->path, path, match))
            continue;
        if (strcmp(match->route->method, method) == 0)
            return 0;
        text_add(&allowed, "%s%s", allowed.length > 0 ? ", " : "", match->route->method);
    }
    return allowed.length > 0 ? 405 : 404;
}

const char *route_parameter(const struct route_match *match, const char *name)
{
    for (size_t i = 0; i < match->parameter_count; i++) {
        if (strcmp(match->parameters[i].name, name) == 0)
            return match->parameters[i].value;
    }
    return NULL;
}

// SPDX-License-Identifier: Apache-2.0
// What a worker of lunvm-web reads as root. The script is "METHOD PATH", a newline and a body. The
// values of an accepted request are fields of its route, and within the limits.
#include <string.h>

#include "base/check.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/api/fields.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/members.h"
#include "tests/fuzz/fuzz.h"

enum { MARK_NO_ROUTE, MARK_PARAMETERS, MARK_REFUSED, MARK_LIST };
static const char *const marks[] = {
    "a path without a route", "a path with two parameters", "a refused body", "a list", NULL,
};

static uint64_t check_values(const struct route *route, struct json_object *values)
{
    uint64_t reached = 0;
    json_object_object_foreach(values, name, items)
    {
        const struct field *field = route_find_field(route, name);
        size_t count = json_object_array_length(items);
        CHECK(field != NULL && count <= (field->repeats ? WEB_LIST_ITEMS : 1));
        reached |= count > 1 ? 1u << MARK_LIST : 0;
        for (size_t i = 0; i < count; i++) {
            struct json_object *item = json_object_array_get_idx(items, i);
            size_t length = strlen(json_object_get_string(item));
            CHECK(length == (size_t)json_object_get_string_len(item));
            CHECK(field->kind == FIELD_CONTENT || length <= WEB_TEXT_BYTES);
        }
    }
    return reached;
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    char line[FUZZ_INPUT_BYTES_MAX + 1] = "";
    struct route_match match;
    TEXT(why, 400);
    const uint8_t *end = memchr(bytes, '\n', length);
    if (end == NULL || end - bytes > FUZZ_INPUT_BYTES_MAX)
        return 0;
    memcpy(line, bytes, (size_t)(end - bytes));
    char *path = strchr(line, ' ');
    if (path == NULL)
        return 0;
    *path++ = '\0';
    if (route_find(line, path, &match) != 0)
        return 1u << MARK_NO_ROUTE;
    CLEANUP_JSON struct json_object *values = fields_read(match.route, NULL, (const char *)end + 1,
                                                          (size_t)(bytes + length - end - 1), &why);
    CHECK((values == NULL) == (why.length > 0));
    return (match.parameter_count == 2 ? 1u << MARK_PARAMETERS : 0) |
           (values != NULL ? check_values(match.route, values) : 1u << MARK_REFUSED);
}

static size_t seed(unsigned number, uint8_t *bytes)
{
    static const char *const requests[] = {
        "GET /api/v1/vms/%00\n",
        "POST /api/v1/vms/%2Fvm%2Fa/snapshots/b/revert\n{\"eager\": true, \"bandwidth\": 1}",
        "PUT /api/v1/vms/a/notes\n{\"notes\": \"\\u0000\"}",
        "POST /api/v1/vms\n{\"name\": \"a\", \"vcpus\": 2, \"tpm\": false, \"disk\": [\"1G\", 2]}",
        "",
    };
    memcpy(bytes, requests[number], strlen(requests[number]));
    return strlen(requests[number]);
}

const struct fuzz_target fuzz_target = {"web", run, seed, marks};

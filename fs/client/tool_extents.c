// SPDX-License-Identifier: Apache-2.0
#include "fs/client/tool_extents.h"

#include "base/json.h"
#include "fs/client/tool_target.h"
#include "fs/protocol/control_protocol.h"

// A file that is blocked from the start is reported at once. Later, the work so far is worth a
// wait.
static struct json_object *ask_part(const struct tool_target *target, uint64_t inode, uint64_t from,
                                    uint64_t part)
{
    CLEANUP_JSON struct json_object *arguments = json_object_new_object();
    json_add_number(arguments, "inode", inode);
    json_add_number(arguments, "from", from);
    json_add_number(arguments, "part", part);
    return (part == 0 ? tool_target_ask : tool_target_follow)(target, "stat", arguments);
}

static void add_part(struct json_object *all, struct json_object *part)
{
    struct json_object *rows = json_object_object_get(all, "extents");
    uint64_t count = json_number(all, "extent_count") + json_number(part, "extent_count");
    uint64_t bytes = json_number(all, "extent_bytes") + json_number(part, "extent_bytes");
    unsigned row_count = json_count(part, "extents");
    json_add_number(all, "extent_count", count);
    json_add_number(all, "extent_bytes", bytes);
    json_add_number(all, "mean_extent_bytes", count > 0 ? bytes / count : 0);
    if (json_flag(part, "truncated") || json_length(rows) + row_count > CONTROL_EXTENTS_MAX)
        json_add_flag(all, "truncated", true);
    for (unsigned i = 0; i < row_count && json_length(rows) < CONTROL_EXTENTS_MAX; i++)
        json_object_array_add(rows, json_object_get(json_element(part, "extents", i)));
}

struct json_object *tool_extents_ask(const struct tool_target *target, uint64_t inode,
                                     uint64_t from)
{
    CLEANUP_JSON struct json_object *all = ask_part(target, inode, from, 0);
    if (all == NULL)
        return NULL;
    for (uint64_t next = json_number(all, "next_part"); next != 0;) {
        CLEANUP_JSON struct json_object *part = ask_part(
            target, inode, json_flag(all, "truncated") ? TOOL_EXTENTS_NO_ROWS : from, next);
        if (part == NULL)
            return NULL;
        add_part(all, part);
        next = json_number(part, "next_part");
    }
    json_object_object_del(all, "next_part");
    return json_object_get(all);
}

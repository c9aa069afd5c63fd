// SPDX-License-Identifier: Apache-2.0
// A cluster manager asks for a fence as soon as corosync has lost a node, and repeats the request
// when it fails. It must not hit a node that has returned meanwhile:
//
//   n2        leaves corosync ───────── returns
//   manager      fence n2 ··· waits ······ fails ── fence n2: fails ── sees n2, stops asking
//
// That includes the loser of a split of two nodes, whose request against the winner is still open
// when it rejoins. To a node that has just joined, all others have just returned.
#include "fs/client/fence_wait.h"

#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/protocol/control_client.h"

enum { LOOK_EVERY_US = 100000, RETURNED_MS = 15000, WAIT = -1 };

struct fencing {
    const struct tool_target *mount;
    const char *node;
    bool gives_grace;
    bool is_expelled;
    uint64_t incarnation; // of the node when it was first seen; 0: it has not been
};

static bool is_named(struct json_object *row, const char *node)
{
    TEXT(id, 24);
    text_add(&id, "%llu", json_number(row, "node_id"));
    return strcmp(json_text(row, "name"), node) == 0 || strcmp(id.bytes, node) == 0;
}

// The row of the node's incarnation that may still write, or NULL. A later one has come after the
// fence.
static struct json_object *find_writer(struct fencing *fencing, struct json_object *answer)
{
    for (unsigned i = 0; i < json_count(answer, "nodes"); i++) {
        struct json_object *row = json_element(answer, "nodes", i);
        bool may_write = json_flag(row, "member") || json_flag(row, "fencing");
        if (!may_write || !is_named(row, fencing->node))
            continue;
        if (fencing->incarnation == 0)
            fencing->incarnation = json_number(row, "incarnation");
        if (fencing->incarnation == json_number(row, "incarnation"))
            return row;
    }
    return NULL;
}

static bool has_just_returned(struct json_object *row)
{
    return json_object_object_get(row, "connected_ms") != NULL &&
           json_number(row, "connected_ms") < RETURNED_MS;
}

static void expel(struct fencing *fencing)
{
    struct json_object *arguments = tool_result_text("node", fencing->node), *answer = NULL;
    TEXT(ignored, 1);
    fencing->is_expelled =
        control_client_call(fencing->mount->socket, "fence", arguments, &answer, &ignored) == 0;
    json_object_put(arguments);
    json_object_put(answer);
}

// The exit status, or WAIT.
static int step(struct fencing *fencing, struct json_object *answer)
{
    // A node that is not in a quorate view knows nothing about the others.
    if (!json_flag(answer, "running"))
        return WAIT;
    struct json_object *row = find_writer(fencing, answer);
    if (row == NULL)
        return TOOL_EXIT_OK;
    if (json_flag(row, "self"))
        return tool_fail(TOOL_EXIT_FAILURE, "%s is this node, which cannot confirm its own fence",
                         fencing->node);
    if (!json_flag(row, "member") || fencing->is_expelled ||
        (fencing->gives_grace && json_flag(row, "absent")))
        return WAIT;
    if (fencing->gives_grace && has_just_returned(row))
        return tool_fail(TOOL_EXIT_FAILURE, "%s has just returned to the cluster and is not fenced",
                         fencing->node);
    expel(fencing);
    return WAIT;
}

int tool_fence_wait(const struct tool_target *mount, const char *node, bool gives_grace)
{
    struct fencing fencing = {.mount = mount, .node = node, .gives_grace = gives_grace};
    for (;; usleep(LOOK_EVERY_US)) {
        struct json_object *answer = NULL;
        struct tool_target again;
        TEXT(why, 512);
        if (control_client_call(mount->socket, "nodes", NULL, &answer, &why) != 0) {
            if (!tool_target_find(mount->name, &again, &why) || !again.is_mounted)
                return tool_fail(TOOL_EXIT_FAILURE, "%s is no longer mounted", mount->name);
            continue;
        }
        int status = step(&fencing, answer);
        json_object_put(answer);
        if (status != WAIT)
            return status;
    }
}

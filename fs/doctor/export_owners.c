// SPDX-License-Identifier: Apache-2.0
#include "fs/doctor/export_owners.h"

#include <string.h>
#include <sys/param.h>

#include "base/host/clock.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/export/export_witness.h"
#include "fs/protocol/control_client.h"
#include "fs/protocol/peek.h"
#include "fs/trees/tool_tree.h"

enum { DEPTH_MAX = 64 };

struct search {
    struct json_object *owned; // rows with "file", "inode" and "node_id"
    int64_t deadline_ms;
    bool is_complete;
};

// The files of one directory that are still to be asked for.
struct batch {
    struct search *search;
    struct paths names;
    struct peek peek;
};

static void ask_batch(struct batch *batch, const struct tool_directory *directory)
{
    if (batch->names.count > 0 && !peek_ask(&batch->peek, directory->fd))
        batch->search->is_complete = false;
    for (size_t i = 0; i < batch->names.count; i++) {
        const char *name = batch->names.each[i];
        const struct peek_answer *answer = peek_find(&batch->peek, PEEK_OWNER, name, "", "");
        uint32_t node_id;
        TEXT(path, PATH_MAX);
        if (answer == NULL || answer->length != sizeof(node_id))
            continue;
        memcpy(&node_id, answer->bytes, sizeof(node_id));
        tool_tree_add_path(&path, directory, name);
        struct json_object *row = json_object_new_object();
        json_add_text(row, "file", path.bytes);
        json_add_number(row, "inode", answer->inode);
        json_add_number(row, "node_id", node_id);
        json_object_array_add(batch->search->owned, row);
    }
    paths_deinit(&batch->names);
    *batch = (struct batch){.search = batch->search};
}

static void search_in(struct search *search, const struct tool_directory *directory);

static bool visit(void *context, const struct tool_directory *directory, const char *name,
                  unsigned char type)
{
    struct batch *batch = context;
    TOOL_DIRECTORY(child);
    TEXT(ignored, 1);
    if (type == DT_DIR && directory->depth < DEPTH_MAX &&
        tool_tree_enter(directory, name, &child, &ignored))
        search_in(batch->search, &child);
    if (type == DT_REG) {
        while (!peek_add(&batch->peek, PEEK_OWNER, name, "", ""))
            ask_batch(batch, directory);
        paths_add(&batch->names, name);
    }
    return (int64_t)clock_now_ms(CLOCK_MONOTONIC) < batch->search->deadline_ms;
}

static void search_in(struct search *search, const struct tool_directory *directory)
{
    struct batch batch = {.search = search};
    TEXT(ignored, 1);
    if (!tool_tree_visit(directory, visit, &batch, &ignored))
        search->is_complete = false;
    ask_batch(&batch, directory);
}

// NULL: the node has the export, or cannot tell.
static const char *judge(struct json_object *disk, struct json_object *answers)
{
    for (unsigned i = 0; i < json_count(answers, "nodes"); i++) {
        struct json_object *node = json_element(answers, "nodes", i);
        // A local mount lists itself without an id, and owns disks as node 1.
        if (MAX(json_number(node, "node_id"), 1) != json_number(disk, "node_id"))
            continue;
        json_add_text(disk, "node", json_text(node, "node"));
        if (strcmp(json_text(node, "state"), "fenced") == 0)
            return "away";
        bool has_ended = export_witness_denies(json_object_object_get(node, "answer"),
                                               json_number(disk, "inode"));
        return has_ended ? "ended" : NULL;
    }
    return "away";
}

static struct json_object *ask_nodes(const char *socket)
{
    struct json_object *question = json_object_new_object(), *answers = NULL;
    TEXT(ignored, 1);
    json_add_text(question, "question", "exported");
    control_client_call(socket, "query", question, &answers, &ignored);
    json_object_put(question);
    return answers;
}

struct json_object *tool_export_owners_find(const char *mount, const char *socket, int64_t limit_ms)
{
    struct search search = {json_object_new_array(),
                            (int64_t)clock_now_ms(CLOCK_MONOTONIC) + limit_ms, true};
    struct json_object *result = json_object_new_object(), *disks = json_object_new_array();
    TOOL_DIRECTORY(top);
    TEXT(ignored, 1);
    if (tool_tree_open(mount, true, &top, &ignored))
        search_in(&search, &top);
    size_t count = json_object_array_length(search.owned);
    struct json_object *answers = count > 0 ? ask_nodes(socket) : NULL;
    for (size_t i = 0; answers != NULL && i < count; i++) {
        struct json_object *disk = json_object_array_get_idx(search.owned, i);
        const char *state = judge(disk, answers);
        if (state == NULL)
            continue;
        json_add_text(disk, "state", state);
        json_object_array_add(disks, json_object_get(disk));
    }
    json_object_object_add(result, "disks", disks);
    json_add_flag(result, "complete",
                  top.fd >= 0 && search.is_complete && (count == 0 || answers != NULL));
    json_object_put(answers);
    json_object_put(search.owned);
    return result;
}

void tool_export_owners_describe(struct json_object *disk, struct text *text)
{
    text_add(text, "%s: owned without an export by ", json_text(disk, "file"));
    if (*json_text(disk, "node") != '\0')
        text_add(text, "%s", json_text(disk, "node"));
    else
        text_add(text, "node %llu", json_number(disk, "node_id"));
    text_add(text, "%s",
             strcmp(json_text(disk, "state"), "ended") == 0 ? "; the next VM or writer takes it"
                                                            : ", which is not a member");
}

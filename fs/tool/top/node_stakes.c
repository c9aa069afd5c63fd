// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/top/node_stakes.h"

#include <string.h>

#include "base/host/mount_type.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/tool/top/answers.h"
#include "fs/tool/top/holders.h"

struct json_object *node_stakes_ask(void)
{
    struct json_object *volumes = json_object_new_array();
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    mount_type_list_volumes(&mounts);
    for (size_t i = 0; i < mounts.count; i++) {
        struct tool_target target;
        TEXT(why, 1024);
        bool is_found = tool_target_find(mounts.each[i], &target, &why);
        struct json_object *answers = is_found ? answers_ask(target.socket, "holders", &why) : NULL;
        if (answers == NULL)
            tool_fail(0, "warning: cannot list the VMs on %s: %s", mounts.each[i], why.bytes);
        json_object_array_add(volumes, answers);
    }
    return volumes;
}

static bool is_incomplete(struct json_object *answers, const char *name)
{
    for (unsigned i = 0; i < json_count(answers, "nodes"); i++) {
        struct json_object *node = json_element(answers, "nodes", i);
        if (strcmp(json_text(node, "node"), name) == 0 &&
            strcmp(json_text(node, "state"), "fenced") != 0)
            return json_object_object_get(node, "problem") != NULL ||
                   json_number(json_object_object_get(node, "answer"), "truncated") != 0;
    }
    return answers == NULL;
}

void node_stakes_read(struct json_object *volumes, const char *node, struct node_stakes *stakes)
{
    stakes->is_incomplete |= json_length(volumes) == 0;
    for (size_t i = 0; i < json_length(volumes); i++) {
        CLEANUP_JSON struct json_object *rows = holders_list(json_at(volumes, i), "");
        stakes->is_incomplete |= is_incomplete(json_at(volumes, i), node);
        for (size_t j = 0; j < json_length(rows); j++) {
            const char *vm = json_string(json_at(rows, j), "vm");
            if (strcmp(json_text(json_at(rows, j), "node"), node) != 0)
                continue;
            stakes->file_count++;
            if (vm != NULL && !paths_have(&stakes->vms, vm))
                paths_add(&stakes->vms, vm);
        }
    }
}

void node_stakes_deinit(struct node_stakes *stakes)
{
    paths_deinit(&stakes->vms);
}

unsigned long long node_stakes_weight(const struct node_stakes *stakes)
{
    return (unsigned long long)stakes->is_incomplete << 62 |
           (unsigned long long)stakes->vms.count << 32 | stakes->file_count;
}

void node_stakes_print(const struct node_stakes *stakes, const char *node)
{
    for (size_t i = 0; i < stakes->vms.count; i++)
        tool_fail(0, "warning: the VM %s runs on %s, and the fence may stop it",
                  stakes->vms.each[i], node);
    if (stakes->is_incomplete)
        tool_fail(0, "warning: %s may run VMs that are not listed (see 'lunfs holders')", node);
    else if (stakes->vms.count == 0 && stakes->file_count > 0)
        tool_fail(0, "%s runs no known VM, but has files open (see 'lunfs holders')", node);
    else if (stakes->vms.count == 0)
        tool_fail(0, "%s is idle: it has no VM and no open file on this host's volumes", node);
}

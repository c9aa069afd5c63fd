// SPDX-License-Identifier: Apache-2.0
// Both verbs decide over somebody's data, so both ask; `confirm` is the one that can destroy it.
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "base/text.h"
#include "fs/client/fence_wait.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"
#include "fs/tool/tool_fence_test.h"
#include "fs/tool/top/node_stakes.h"

enum { NAME_BYTES = 256 };

static void warn(bool is_confirm, const char *node)
{
    if (is_confirm)
        fprintf(
            stderr,
            "You are about to confirm that node %s is down and can no longer write.\n"
            "If it is still running, or its storage path comes back, it WILL DESTROY DATA: other\n"
            "nodes take over its files immediately. First make sure that it is powered off or\n"
            "disconnected from the LUN.\n",
            node);
    else
        fprintf(stderr,
                "Node %s will be expelled from the cluster, and its I/O will stop. It rejoins "
                "automatically\n"
                "unless it was mounted with norejoin. Its open files return EIO if another node "
                "locks them\n"
                "before it has rejoined.\n",
                node);
}

// The name typed again, not just a key: it is too easily the wrong node.
static bool is_sure(bool is_confirm, const char *node)
{
    char line[256];
    warn(is_confirm, node);
    if (!isatty(STDIN_FILENO)) {
        fputs("Standard input is not a terminal; use --yes to confirm.\n", stderr);
        return false;
    }
    fputs("Type the node's name to continue: ", stderr);
    if (fgets(line, sizeof(line), stdin) == NULL)
        return false;
    line[strcspn(line, "\n")] = '\0';
    return strcmp(line, node) == 0;
}

static bool find_target(const struct cli_call *call, int mount_index, struct tool_target *target,
                        struct text *why)
{
    if (call->operand_count <= mount_index)
        return tool_target_only(target, why);
    if (!tool_target_find(call->operands[mount_index], target, why))
        return false;
    if (!target->is_mounted)
        text_add(why,
                 "%s is not mounted on this node; run the command on a node that has it mounted",
                 target->name);
    return target->is_mounted;
}

// Copies the name of the node that has this name or id.
// 1 if there is one, 0 if not, -1 if the daemon does not answer.
static int find_node(const struct tool_target *target, const char *node, char name[NAME_BYTES])
{
    struct json_object *result = tool_target_ask(target, "nodes", NULL);
    bool is_there = false;
    if (result == NULL)
        return -1;
    for (unsigned i = 0; i < json_count(result, "nodes") && !is_there; i++) {
        struct json_object *row = json_element(result, "nodes", i);
        char id[24];
        snprintf(id, sizeof(id), "%llu", json_number(row, "node_id"));
        snprintf(name, NAME_BYTES, "%s", json_text(row, "name"));
        is_there = strcmp(name, node) == 0 || strcmp(id, node) == 0;
    }
    json_object_put(result);
    return is_there;
}

// Whether the cluster knows a node of that name or id; says so if not.
static bool is_known(const struct tool_target *target, const char *node, char name[NAME_BYTES])
{
    int found = find_node(target, node, name);
    if (found == 0)
        tool_fail(0, "%s: unknown node %s (see 'lunfs nodes')", target->name, node);
    return found == 1;
}

static int fence(const struct cli_call *call, const struct tool_target *target, const char *node,
                 bool is_confirm)
{
    char name[NAME_BYTES];
    if (!is_known(target, node, name))
        return TOOL_EXIT_FAILURE;
    if (!cli_has(call, "yes") && !is_sure(is_confirm, node))
        return tool_fail(TOOL_EXIT_FAILURE, "not confirmed; nothing was changed");
    struct json_object *arguments = tool_result_text("node", node);
    struct json_object *answer =
        tool_target_ask(target, is_confirm ? "fence-confirm" : "fence", arguments);
    json_object_put(arguments);
    if (answer == NULL)
        return TOOL_EXIT_FAILURE;
    json_object_put(answer);
    struct json_object *result = tool_result_text("node", node);
    json_add_text(result, "state", is_confirm ? "fenced" : "fencing");
    return tool_report(call, result,
                       is_confirm ? "%s is now treated as fenced"
                                  : "%s is being fenced (see 'lunfs nodes')",
                       node);
}

// Copies the name of the other node that has the least at stake. False if there is none.
static bool choose_node(const struct tool_target *target, struct json_object *volumes,
                        char name[NAME_BYTES])
{
    CLEANUP_JSON struct json_object *result = tool_target_ask(target, "nodes", NULL);
    unsigned long long least = ULLONG_MAX;
    for (unsigned i = 0; i < json_count(result, "nodes"); i++) {
        struct json_object *row = json_element(result, "nodes", i);
        CLEANUP_STAKES struct node_stakes stakes = {0};
        node_stakes_read(volumes, json_text(row, "name"), &stakes);
        if (!json_flag(row, "self") && node_stakes_weight(&stakes) < least) {
            least = node_stakes_weight(&stakes);
            text_copy(name, NAME_BYTES, json_text(row, "name"));
        }
    }
    return least != ULLONG_MAX;
}

// `node` is a name, an id or NULL.
static int test_node(const struct cli_call *call, const struct tool_target *target,
                     const char *node)
{
    char name[NAME_BYTES];
    CLEANUP_JSON struct json_object *volumes = node_stakes_ask();
    CLEANUP_STAKES struct node_stakes stakes = {0};
    if (node != NULL && !is_known(target, node, name))
        return TOOL_EXIT_FAILURE;
    if (node == NULL && !choose_node(target, volumes, name))
        return tool_fail(TOOL_EXIT_FAILURE, "%s: the fence test needs a second node", target->name);
    node = node != NULL ? node : name;
    node_stakes_read(volumes, name, &stakes);
    if (!cli_has(call, "yes") || !cli_has(call, "json"))
        node_stakes_print(&stakes, name);
    if (!cli_has(call, "yes")) {
        fputs("This test really fences a node. A fence command may power it off.\n", stderr);
        if (!is_sure(false, node))
            return tool_fail(TOOL_EXIT_FAILURE, "not confirmed; nothing was changed");
    }
    return tool_fence_test(call, target, node, &stakes.vms);
}

// Without a NODE, "test" is the node's name if the cluster has such a node.
static int run_test(const struct cli_call *call)
{
    struct tool_target target;
    char name[NAME_BYTES];
    TEXT(why, 512);
    bool has_node = call->operand_count == 2 ||
                    (call->operand_count == 1 && strpbrk(call->operands[0], "/=") == NULL &&
                     access(call->operands[0], F_OK) != 0);
    if (!find_target(call, has_node, &target, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    int found = has_node ? 0 : find_node(&target, "test", name);
    if (found != 0)
        return found == 1 ? fence(call, &target, "test", false) : TOOL_EXIT_FAILURE;
    return test_node(call, &target, has_node ? call->operands[0] : NULL);
}

static int fence_and_wait(const struct cli_call *call, const struct tool_target *target,
                          const char *node)
{
    if (!cli_has(call, "yes") && !is_sure(false, node))
        return tool_fail(TOOL_EXIT_FAILURE, "not confirmed; nothing was changed");
    if (tool_fence_wait(target, node, cli_has(call, "grace")) != TOOL_EXIT_OK)
        return TOOL_EXIT_FAILURE;
    struct json_object *result = tool_result_text("node", node);
    json_add_text(result, "state", "fenced");
    return tool_report(call, result, "%s is fenced, or does not have the volume mounted", node);
}

enum { FENCE, CONFIRM };

static int run_fence(const struct cli_call *call)
{
    struct tool_target target;
    TEXT(why, 512);
    if (!find_target(call, 1, &target, &why))
        return tool_fail(TOOL_EXIT_FAILURE, "%s", why.bytes);
    if (cli_has(call, "wait") || cli_has(call, "grace"))
        return fence_and_wait(call, &target, call->operands[0]);
    return fence(call, &target, call->operands[0], call->command->id == CONFIRM);
}

static const struct cli_option yes_options[] = {
    {.name = "yes", .help = "Do not ask for the node's name as confirmation"},
    {0},
};

static const struct cli_option wait_options[] = {
    {.name = "wait", .help = "Return when the node can no longer write, or if it has no mount"},
    {.name = "grace",
     .help = "As --wait, but give a node that has left corosync its network-grace, and fail if it "
             "has just returned"},
    {0},
};

static const struct cli_command confirm_command = {
    .name = "confirm",
    .operands = "NODE [MOUNT]",
    .summary = "Confirm that a node is down, so that recovery can start",
    .notes = "If the node can still write, data is destroyed. Cut its power or its access to the "
             "LUN first.",
    .examples = "lunfs fence confirm n2\n",
    .options = {yes_options, cli_json_options},
    .run = run_fence,
    .id = CONFIRM,
};

static const struct cli_command test_command = {
    .name = "test",
    .operands = "[NODE] [MOUNT]",
    .summary = "Fence a node and check that its writes stop",
    .notes = "The default NODE is an idle one, or else the one with the fewest VMs. Its VMs are "
             "named before the confirmation. A fence command may power the node off.",
    .examples = "lunfs fence test n2\n",
    .options = {yes_options, cli_json_options},
    .run = run_test,
};

const struct cli_command tool_fence_command = {
    .name = "fence",
    .operands = "NODE [MOUNT]",
    .summary = "Expel a node and stop its I/O",
    .notes = "The node rejoins automatically unless it was mounted with norejoin. MOUNT is needed "
             "only if this node has several lunfs mounts.",
    .examples = "lunfs fence n2\n",
    .options = {yes_options, wait_options, cli_json_options},
    .subcommands = CLI_COMMANDS(&confirm_command, &test_command),
    .run = run_fence,
    .id = FENCE,
};

// SPDX-License-Identifier: Apache-2.0
#include <stdint.h>
#include <stdio.h>

#include "base/cli/table.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/control/status_volume.h"

static void print_range(struct json_object *lock, struct text *text)
{
    if (json_text(lock, "kind")[0] == '\0')
        return;
    text_add(text, "%s %llu-", json_text(lock, "kind"), json_number(lock, "start"));
    if (json_number(lock, "end") != UINT64_MAX)
        text_add(text, "%llu", json_number(lock, "end"));
    text_add(text, " pid %llu", json_number(lock, "pid"));
}

static void add_lock(struct cli_table *table, struct json_object *lock)
{
    TEXT(detail, 128);
    print_range(lock, &detail);
    if (json_text(lock, "held_for")[0] != '\0')
        text_add(&detail, "held for a %s", json_text(lock, "held_for"));
    cli_table_add(table, "%s", json_text(lock, "type"));
    cli_table_add(table, "%llu", json_number(lock, "id"));
    cli_table_add(table, "%llu", json_number(lock, "node_id"));
    // A range has one mode, in the member "granted", also while it waits.
    bool is_range = json_text(lock, "kind")[0] != '\0', is_waiting = json_flag(lock, "waiting");
    cli_table_add(table, "%s", is_range && is_waiting ? "-" : json_text(lock, "granted"));
    cli_table_add(table, "%s",
                  is_waiting ? json_text(lock, is_range ? "granted" : "requested") : "-");
    cli_table_add(table, "%s", detail.bytes);
}

static void print_locks(struct json_object *result)
{
    struct cli_table table;
    cli_table_init(&table, "lock\t>id\t>node id\tholds\twants\t");
    for (unsigned i = 0; i < json_count(result, "locks"); i++)
        add_lock(&table, json_element(result, "locks", i));
    cli_table_finish(&table, stdout);
}

static void print_waiters(struct json_object *result)
{
    if (json_count(result, "waiters") == 0)
        puts("nothing is waiting on this node");
    for (unsigned i = 0; i < json_count(result, "waiters"); i++) {
        struct json_object *wait = json_element(result, "waiters", i);
        escape_printf("%7.1f s  %s waits for %s\n", (double)json_number(wait, "waited_ms") / 1000,
                      json_text(wait, "waiter"), json_text(wait, "waits_for"));
    }
}

static int run_locks(const struct cli_call *call)
{
    struct tool_target target;
    if (!tool_find(call->operands[0], &target))
        return TOOL_EXIT_FAILURE;
    if (!target.is_mounted)
        return tool_fail(TOOL_EXIT_FAILURE,
                         "%s is not mounted on this node; locks exist only on a mounted volume",
                         target.name);
    struct json_object *arguments = json_object_new_object();
    json_add_flag(arguments, "all", cli_has(call, "all"));
    json_add_flag(arguments, "waiters", cli_has(call, "waiters"));
    struct json_object *result = tool_target_ask(&target, "locks", arguments);
    json_object_put(arguments);
    if (result == NULL)
        return TOOL_EXIT_FAILURE;
    if (cli_has(call, "json"))
        return tool_print_json(result);
    if (cli_has(call, "waiters"))
        print_waiters(result);
    else
        print_locks(result);
    if (json_flag(result, "truncated"))
        printf("... %llu in total\n", json_number(result, "count"));
    json_object_put(result);
    return TOOL_EXIT_OK;
}

static const struct cli_option locks_options[] = {
    {.name = "all",
     .help = "Also show cached locks that are not in use",
     .details = "A node keeps these until another node requests them."},
    {.name = "waiters",
     .help = "Show what is waiting on this node instead, and for what",
     .details = "Lists, oldest first, the unanswered requests and lock waits of this node, and the "
                "locks that other nodes wait for here."},
    {0},
};

const struct cli_command tool_locks_command = {
    .name = "locks",
    .operands = "MOUNT",
    .summary = "Show open files, locks and lock waits",
    .examples = "lunfs locks /vm\n"
                "lunfs locks /vm --waiters\n",
    .options = {locks_options, cli_json_options},
    .run = run_locks,
};

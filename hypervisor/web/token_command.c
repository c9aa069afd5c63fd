// SPDX-License-Identifier: Apache-2.0
// lunvm-web token: API tokens from the command line. It needs no running service.
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/cli/value.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/broker/caller.h"
#include "hypervisor/web/broker/people.h"
#include "hypervisor/web/broker/people_store.h"
#include "hypervisor/web/broker/tokens.h"
#include "hypervisor/web/commands.h"

enum { DAY_MS = 24 * 3600 * 1000 };

static void record(const char *action, struct json_object *token)
{
    TEXT(sentence, EVENT_MESSAGE_BYTES);
    text_add(&sentence, "%s the %s token %s (%s) of %s", action, json_string(token, "role"),
             json_string(token, "id"), json_string(token, "name"), json_string(token, "user"));
    event_post(NULL, &(struct event_post){.kind = "web.token", .message = sentence.bytes});
}

static bool find_owner(const char *user, enum role role, struct caller *owner, struct text *why)
{
    PEOPLE(people);
    if (!people_store_read_now(&people, why))
        return false;
    text_copy(owner->id, sizeof(owner->id), people_find(&people, user, owner->user)->id);
    if (caller_find_roles(owner, &people, role) && owner->best_role == role)
        return true;
    text_add(why, "this host has no account '%s' with the role %s, and the cluster no such user",
             user, role_name(role));
    return false;
}

static int run_create(const struct cli_call *call)
{
    static const struct value_rule rule = {.name = "--expires",
                                           .example = "90d",
                                           .bare_unit = DAY_MS,
                                           .min = DAY_MS,
                                           .max = (uint64_t)TOKEN_DAYS_MAX * DAY_MS,
                                           .step = DAY_MS};
    const char *user = cli_has(call, "user") ? cli_value(call, "user") : "root";
    enum role role = cli_has(call, "role") ? role_parse(cli_value(call, "role")) : ROLE_VIEWER;
    CLEANUP_JSON struct json_object *token = NULL;
    struct caller owner = {.role = ROLE_NONE};
    const char *expires = cli_value(call, "expires");
    bool is_forever = expires != NULL && strcmp(expires, "never") == 0;
    uint64_t ms = (uint64_t)TOKEN_DAYS_DEFAULT * DAY_MS;
    TEXT(why, PATH_MAX);
    if (role == ROLE_NONE)
        return cli_refuse(call, "invalid role '%s': choose viewer, operator or administrator",
                          cli_value(call, "role"));
    if (expires != NULL && !is_forever && !value_parse_duration(expires, &rule, &ms, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (geteuid() != 0)
        return web_fail(NEEDS_ROOT);
    if (!find_owner(user, role, &owner, &why))
        return web_fail(why.bytes);
    if (token_create(call->operands[0], &owner, role, is_forever ? TOKEN_NEVER : ms / DAY_MS,
                     &token, &why) != 0)
        return web_fail(why.bytes);
    record("Created", token);
    if (cli_has(call, "json"))
        cli_json_print(token);
    else
        puts(json_string(token, "secret"));
    return 0;
}

static void add_date(struct cli_table *table, int64_t time_ms)
{
    char date[32] = "never";
    struct tm parts;
    time_t seconds = time_ms / 1000;
    if (time_ms != 0 && localtime_r(&seconds, &parts) != NULL)
        strftime(date, sizeof(date), "%F %R", &parts);
    cli_table_add(table, "%s", date);
}

static int run_list(const struct cli_call *call)
{
    static const char *const members[] = {"id", "name", "user", "role"};
    CLEANUP_JSON struct json_object *tokens = NULL;
    struct cli_table table;
    TEXT(why, PATH_MAX);
    if (geteuid() != 0)
        return web_fail(NEEDS_ROOT);
    if (token_list(NULL, &tokens, &why) != 0)
        return web_fail(why.bytes);
    if (cli_has(call, "json")) {
        cli_json_print(tokens);
        return 0;
    }
    cli_table_init(&table, "ID\tNAME\tUSER\tROLE\tCREATED\tEXPIRES");
    for (size_t i = 0; i < json_object_array_length(tokens); i++) {
        struct json_object *token = json_object_array_get_idx(tokens, i);
        for (size_t j = 0; j < sizeof(members) / sizeof(members[0]); j++)
            cli_table_add(&table, "%s", json_string(token, members[j]));
        add_date(&table, member_number(token, "created_ms"));
        add_date(&table, member_number(token, "expires_ms"));
    }
    cli_table_finish(&table, stdout);
    return 0;
}

static int run_revoke(const struct cli_call *call)
{
    CLEANUP_JSON struct json_object *token = NULL;
    TEXT(why, PATH_MAX);
    if (geteuid() != 0)
        return web_fail(NEEDS_ROOT);
    if (token_revoke(call->operands[0], NULL, &token, &why) != 0)
        return web_fail(why.bytes);
    record("Revoked", token);
    if (cli_has(call, "json"))
        cli_json_print(token);
    return 0;
}

static const struct cli_option create_options[] = {
    {.name = "role",
     .value = "viewer|operator|administrator",
     .help = "What the token may do (default: viewer)"},
    {.name = "user", .value = "USER", .help = "The user that it acts for (default: root)"},
    {.name = "expires",
     .value = "DAYS",
     .help = "Let it expire after so long, or 'never' (default: 90d)"},
    {0},
};

static const struct cli_command create_command = {
    .name = "create",
    .operands = "LABEL",
    .summary = "Create an API token and print it",
    .notes = "The token is valid on every node. It cannot be shown again.",
    .examples = "lunvm-web token create prometheus --expires 365d\n",
    .options = {create_options, cli_json_options},
    .run = run_create,
};

static const struct cli_command list_command = {
    .name = "list",
    .summary = "List the API tokens of all users",
    .examples = "lunvm-web token list\n",
    .options = {cli_json_options},
    .run = run_list,
};

static const struct cli_command revoke_command = {
    .name = "revoke",
    .alias = "delete",
    .operands = "ID",
    .summary = "Revoke an API token on all nodes",
    .examples = "lunvm-web token revoke 5f0c2a9e41d7b368\n",
    .options = {cli_json_options},
    .run = run_revoke,
};

const struct cli_command token_command = {
    .name = "token",
    .summary = "Create, list and revoke API tokens",
    .subcommands = CLI_COMMANDS(&create_command, &list_command, &revoke_command),
};

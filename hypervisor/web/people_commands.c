// SPDX-License-Identifier: Apache-2.0
// lunvm-web user, group and permission. They need no running service.
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/web/broker/account.h"
#include "hypervisor/web/broker/people.h"
#include "hypervisor/web/commands.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

enum { LINE_BYTES = 2 * PASSWORD_BYTES_MAX };

// --- changes -------------------------------------------------------------------------------------

// NULL with a sentence in `why`.
static const char *read_password(char line[LINE_BYTES], struct text *why)
{
    if (isatty(STDIN_FILENO)) {
        const char *typed = getpass("New password: ");
        text_copy(line, LINE_BYTES, typed != NULL ? typed : "");
        typed = getpass("Again: ");
        if (typed != NULL && strcmp(line, typed) == 0)
            return line;
        text_add(why, "the two passwords differ");
        return NULL;
    }
    if (fgets(line, LINE_BYTES, stdin) == NULL) {
        text_add(why, "standard input has no password");
        return NULL;
    }
    line[strcspn(line, "\r\n")] = '\0';
    bool has_mark = strncmp(line, BYTE_ORDER_MARK, strlen(BYTE_ORDER_MARK)) == 0;
    return line + (has_mark ? strlen(BYTE_ORDER_MARK) : 0);
}

static int run_change(const struct cli_call *call)
{
    char line[LINE_BYTES];
    struct people_change change = {.action = (enum people_action)call->command->id,
                                   .user = call->operands[0],
                                   .role = call->operands[1],
                                   .folder = cli_value(call, "folder"),
                                   .tag = cli_value(call, "tag")};
    TEXT(said, 2 * PATH_MAX);
    if (geteuid() != 0)
        return web_fail(NEEDS_ROOT);
    if ((change.action == PEOPLE_GRANT || change.action == PEOPLE_REVOKE) &&
        change.user[0] == '@' && !account_exists(change.user))
        change.group = change.user + 1;
    if (change.action == PEOPLE_CREATE || change.action == PEOPLE_SET_PASSWORD) {
        change.secret = read_password(line, &said);
        if (change.secret == NULL)
            return web_fail(said.bytes);
    }
    int status = people_apply(&change, &said);
    if (status != 0)
        return status == 400 ? cli_refuse(call, "%s", said.bytes) : web_fail(said.bytes);
    event_post(NULL, &(struct event_post){.kind = "web.user", .message = said.bytes});
    if (cli_has(call, "json"))
        cli_json_print(change.described);
    json_object_put(change.described);
    return 0;
}

// --- lists ---------------------------------------------------------------------------------------

static void print_users(struct json_object *users)
{
    struct cli_table table;
    cli_table_init(&table, "NAME\tKIND\tSTATE\tTOTP\t>PERMISSIONS");
    for (size_t i = 0; i < json_length(users); i++) {
        struct json_object *user = json_at(users, i);
        cli_table_add(&table, "%s", json_text(user, "name"));
        cli_table_add(&table, "%s", json_flag(user, "stored") ? "stored" : "host account");
        cli_table_add(&table, "%s", json_flag(user, "disabled") ? "disabled" : "enabled");
        cli_table_add(&table, "%s", json_flag(user, "totp") ? "yes" : "no");
        cli_table_add(&table, "%u",
                      json_count(user, "permissions") + (json_string(user, "group_role") != NULL));
    }
    cli_table_finish(&table, stdout);
}

static void add_permission(struct cli_table *table, struct json_object *user, const char *role,
                           const char *scope, const char *name)
{
    bool is_group = json_object_object_get(user, "known") != NULL;
    cli_table_add(table, "%s%s%s", is_group ? "@" : "", json_text(user, "name"),
                  is_group && !json_flag(user, "known") ? " (unknown here)" : "");
    cli_table_add(table, "%s", role);
    cli_table_add(table, "%s%s", scope, name);
}

static void print_permissions(struct json_object *users)
{
    struct cli_table table;
    cli_table_init(&table, "USER\tROLE\tON");
    for (size_t i = 0; i < json_length(users); i++) {
        struct json_object *user = json_at(users, i);
        if (json_string(user, "group_role") != NULL)
            add_permission(&table, user, json_text(user, "group_role"), "cluster",
                           ", by this host's groups");
        for (unsigned j = 0; j < json_count(user, "permissions"); j++) {
            struct json_object *permission = json_element(user, "permissions", j);
            const char *folder = json_string(permission, "folder");
            const char *tag = json_string(permission, "tag");
            add_permission(&table, user, json_text(permission, "role"),
                           folder != NULL ? "folder "
                           : tag != NULL  ? "tag "
                                          : "cluster",
                           folder != NULL ? folder
                           : tag != NULL  ? tag
                                          : "");
        }
    }
    cli_table_finish(&table, stdout);
}

static int list_users_and_groups(struct json_object **all, struct text *why)
{
    CLEANUP_JSON struct json_object *groups = NULL;
    int status = people_list(all, why);
    if (status == 0)
        status = people_list_groups(&groups, why);
    for (size_t i = 0; i < json_length(groups); i++)
        json_object_array_add(*all, json_object_get(json_at(groups, i)));
    return status;
}

static int list(const struct cli_call *call,
                int (*find)(struct json_object **all, struct text *why),
                void (*print)(struct json_object *users))
{
    CLEANUP_JSON struct json_object *users = NULL;
    TEXT(why, 2 * PATH_MAX);
    if (geteuid() != 0)
        return web_fail(NEEDS_ROOT);
    if (find(&users, &why) != 0)
        return web_fail(why.bytes);
    if (cli_has(call, "json"))
        cli_json_print(users);
    else
        print(users);
    return 0;
}

static int run_user_list(const struct cli_call *call)
{
    return list(call, people_list, print_users);
}

static int run_group_list(const struct cli_call *call)
{
    return list(call, people_list_groups, print_permissions);
}

// Programs take each element of the JSON array for a user.
static int run_permission_list(const struct cli_call *call)
{
    return list(call, cli_has(call, "json") ? people_list : list_users_and_groups,
                print_permissions);
}

// --- command line --------------------------------------------------------------------------------

#define CHANGE(word, action, sentence)                                                             \
    .name = (word), .id = PEOPLE_##action, .summary = (sentence), .run = run_change
#define USER_CHANGE(word, action, sentence)                                                        \
    CHANGE(word, action, sentence), .operands = "USER", .options = {cli_json_options},             \
                                    .examples = "lunvm-web user " word " alice\n"
#define ASKS "It asks for the password, or reads the first line of standard input."

const struct cli_command user_command = {
    .name = "user",
    .summary = "Manage the users of the cluster",
    .subcommands = CLI_COMMANDS(
        CLI_COMMAND(USER_CHANGE("create", CREATE, "Create a user, who has no role yet"),
                    .notes = ASKS),
        CLI_COMMAND(.name = "list", .summary = "List the users, and the accounts that have a role",
                    .examples = "lunvm-web user list\n", .options = {cli_json_options},
                    .run = run_user_list),
        CLI_COMMAND(USER_CHANGE("password", SET_PASSWORD, "Set a stored user's password"),
                    .notes = ASKS),
        CLI_COMMAND(USER_CHANGE("disable", DISABLE, "Refuse a user's logins and tokens")),
        CLI_COMMAND(USER_CHANGE("enable", ENABLE, "Let a disabled user in again")),
        CLI_COMMAND(USER_CHANGE("reset-totp", RESET_TOTP, "Remove a user's second factor")),
        CLI_COMMAND(
            USER_CHANGE("delete", DELETE, "Delete a user with their permissions and tokens"))),
};

const struct cli_command group_command = {
    .name = "group",
    .summary = "Show the groups that permissions name",
    .subcommands = CLI_COMMANDS(CLI_COMMAND(.name = "list", .summary = "List the roles of groups",
                                            .examples = "lunvm-web group list\n",
                                            .options = {cli_json_options}, .run = run_group_list)),
};

static const struct cli_option scope_options[] = {
    {.name = "folder",
     .value = "A/B",
     .help = "On the VMs of this folder and its subfolders (default: the whole cluster)"},
    {.name = "tag", .value = "TAG", .help = "On the VMs with this tag"},
    {0},
};

const struct cli_command permission_command = {
    .name = "permission",
    .summary = "Give users and groups roles in the cluster, on folders and on tags",
    .subcommands = CLI_COMMANDS(
        CLI_COMMAND(CHANGE("grant", GRANT, "Give a user, an account or a group a role"),
                    .alias = "add", .operands = "USER|@GROUP viewer|operator|administrator",
                    .examples = "lunvm-web permission grant alice operator --folder prod/shop\n"
                                "lunvm-web permission grant @helpdesk viewer\n",
                    .options = {scope_options, cli_json_options}),
        CLI_COMMAND(.name = "list", .summary = "List the roles of all users and groups",
                    .examples = "lunvm-web permission list\n", .options = {cli_json_options},
                    .run = run_permission_list),
        CLI_COMMAND(CHANGE("revoke", REVOKE, "Take a role away"), .alias = "remove",
                    .operands = "USER|@GROUP",
                    .examples = "lunvm-web permission revoke alice --folder prod/shop\n",
                    .options = {scope_options, cli_json_options})),
};

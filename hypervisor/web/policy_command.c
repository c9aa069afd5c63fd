// SPDX-License-Identifier: Apache-2.0
// lunvm-web policy. It needs no running service, so root can always lift the rule.
#include <stdio.h>
#include <unistd.h>

#include "base/cli/json.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/event_post.h"
#include "hypervisor/web/broker/policy.h"
#include "hypervisor/web/commands.h"

enum { SHOW, SET, SAID_BYTES = 8192 };

static int run(const struct cli_call *call)
{
    const char *rule = cli_value(call, "second-factor");
    CLEANUP_JSON struct json_object *policy = NULL;
    TEXT(said, SAID_BYTES);
    if (call->command->id == SET && rule == NULL)
        return cli_refuse(call, "nothing to set: give --second-factor");
    if (geteuid() != 0)
        return web_fail(NEEDS_ROOT);
    int status = rule != NULL ? policy_set(rule, &policy, &said) : policy_read(&policy, &said);
    if (status != 0)
        return status == 400 ? cli_refuse(call, "%s", said.bytes) : web_fail(said.bytes);
    if (rule != NULL)
        event_post(NULL, &(struct event_post){.kind = "web.user", .message = said.bytes});
    if (cli_has(call, "json"))
        cli_json_print(policy);
    else
        printf("second factor: %s\n", json_text(policy, "second_factor"));
    return 0;
}

static const struct cli_option set_options[] = {
    {.name = "second-factor",
     .value = "required|optional",
     .help = "Whether every user must have a second factor"},
    {0},
};

const struct cli_command policy_command = {
    .name = "policy",
    .summary = "Make the second factor mandatory or optional",
    .subcommands = CLI_COMMANDS(
        CLI_COMMAND(.name = "show", .id = SHOW, .summary = "Show the cluster's rule for logins",
                    .examples = "lunvm-web policy show\n", .options = {cli_json_options},
                    .run = run),
        CLI_COMMAND(.name = "set", .id = SET, .summary = "Change the cluster's rule for logins",
                    .examples = "lunvm-web policy set --second-factor required\n",
                    .options = {set_options, cli_json_options}, .run = run)),
};

// SPDX-License-Identifier: Apache-2.0
// lunvm-web: the REST API and the web console. See docs/internals/web.md.
#include "base/cli/json.h"
#include "base/json.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/api/openapi.h"
#include "hypervisor/web/commands.h"

static int run_openapi(const struct cli_call *call)
{
    CLEANUP_JSON struct json_object *document = openapi_make();
    (void)call;
    cli_json_print(document);
    return 0;
}

static const struct cli_command openapi_command = {
    .name = "openapi",
    .summary = "Print the OpenAPI document",
    .examples = "lunvm-web openapi > openapi.json\n",
    .run = run_openapi,
};

static const struct cli_program program = {
    .root = {.name = "lunvm-web",
             .summary = "Serve the REST API and the web console of a lunfs cluster",
             .notes = "Without a subcommand, it serves HTTPS until it is stopped.\n"
                      "Exit status: 0 success, 1 failure, 2 usage error.",
             .examples = "systemctl enable --now lunvm-web\n",
             .options = {serve_options},
             .subcommands =
                 CLI_COMMANDS(&user_command, &group_command, &permission_command, &policy_command,
                              &token_command, &certificate_command, &openapi_command),
             .run = serve_run},
    .usage_exit_code = WEB_EXIT_USAGE,
};

int main(int argc, char **argv)
{
    return cli_main(&program, argc, argv);
}

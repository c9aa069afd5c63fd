// SPDX-License-Identifier: Apache-2.0
// lunvm-web certificate. It needs neither a volume nor a running service.
#include <time.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/json.h"
#include "base/escape.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/protocol/event_post.h"
#include "hypervisor/web/commands.h"
#include "hypervisor/web/tls/certificate.h"
#include "hypervisor/web/tls/replacement.h"

static void print_each(struct json_object *shown, const char *member, const char *label)
{
    for (unsigned i = 0; i < json_count(shown, member); i++)
        escape_printf("%-13s%s\n", label, json_object_get_string(json_element(shown, member, i)));
}

static void print(struct json_object *shown)
{
    static const char *const members[] = {"source", "subject", "issuer", "fingerprint"};
    const time_t expiry = (time_t)(json_number(shown, "expires_ms") / 1000);
    char date[32] = "";
    struct tm parts;
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        escape_printf("%-13s%s\n", members[i], json_text(shown, members[i]));
    if (gmtime_r(&expiry, &parts) != NULL && strftime(date, sizeof(date), "%F %R UTC", &parts) > 0)
        escape_printf("%-13s%s\n", "expires", date);
    print_each(shown, "names", "name");
    print_each(shown, "warnings", "warning");
}

// `path` may be NULL.
static bool read_given(const char *path, char **content, struct text *why)
{
    *content = path != NULL ? certificate_read_file(path, why) : NULL;
    return path == NULL || *content != NULL;
}

static int run(const struct cli_call *call)
{
    CLEANUP_JSON struct json_object *shown = NULL;
    CLEANUP_FREE char *certificates = NULL;
    CLEANUP_FREE char *key = NULL;
    TEXT(said, 2 * PATH_MAX);
    if (geteuid() != 0)
        return web_fail(NEEDS_ROOT);
    if (!read_given(call->operands[0], &certificates, &said) ||
        !read_given(cli_value(call, "key"), &key, &said))
        return web_fail(said.bytes);
    const struct replacement wish = {(enum replacement_action)call->command->id, certificates, key,
                                     cli_has(call, "dry-run")};
    if (replacement_apply(&wish, &shown, &said) != 0)
        return web_fail(said.bytes);
    if (said.length > 0)
        event_post(NULL, &(struct event_post){.kind = "web.certificate", .message = said.bytes});
    if (cli_has(call, "json"))
        cli_json_print(shown);
    else
        print(shown);
    return 0;
}

static const struct cli_option set_options[] = {
    {.name = "key", .value = "FILE", .help = "The private key (default: in the same file)"},
    {.name = "dry-run", .help = "Only check and show it"},
    {0},
};

const struct cli_command certificate_command = {
    .name = "certificate",
    .summary = "Show or replace this host's TLS certificate",
    .subcommands = CLI_COMMANDS(
        CLI_COMMAND(.name = "show", .id = REPLACEMENT_SHOW, .summary = "Show the certificate",
                    .examples = "lunvm-web certificate show\n", .options = {cli_json_options},
                    .run = run),
        CLI_COMMAND(.name = "set", .id = REPLACEMENT_SET, .operands = "FILE",
                    .summary = "Check a certificate with its chain, and use it at once",
                    .examples = "lunvm-web certificate set fullchain.pem --key privkey.pem\n",
                    .options = {set_options, cli_json_options}, .run = run),
        CLI_COMMAND(.name = "reset", .id = REPLACEMENT_RESET,
                    .summary = "Return to the self-signed certificate",
                    .examples = "lunvm-web certificate reset\n", .options = {cli_json_options},
                    .run = run)),
};

// SPDX-License-Identifier: Apache-2.0
// What lunvm-guests.service runs when the host shuts down, and when it is back.
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/cli/value.h"
#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/link/members.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/host/host_shutdown.h"
#include "hypervisor/operations/power/host_guests.h"
#include "hypervisor/operations/power/host_steps.h"
#include "hypervisor/tool/tool_power.h"
#include "hypervisor/vm/log/vm_log.h"

enum { TIMEOUT_MS = 600000, TIMEOUT_MS_MIN = 1000, TIMEOUT_MS_MAX = 86400000 };

// Returns CLI_CONTINUE, or the exit status after it has reported the error.
static int parse(const struct cli_call *call, struct tool_options *options, uint64_t *timeout_ms)
{
    static const struct value_rule rule = {
        .name = "--timeout", .example = "10min", .min = TIMEOUT_MS_MIN, .max = TIMEOUT_MS_MAX};
    const char *timeout = cli_value(call, "timeout");
    TEXT(why, VALUE_WHY_BYTES);
    *timeout_ms = TIMEOUT_MS;
    if (timeout != NULL && !value_parse_duration(timeout, &rule, timeout_ms, &why))
        return tool_refuse("%s", why.bytes);
    if (geteuid() != 0)
        return tool_fail(CODE_PERMISSION, "permission denied: run as root");
    return tool_parse(call, options);
}

static void warn_of_absent_hosts(void)
{
    static struct nodes nodes;
    struct members members;
    TEXT(ignored, 1); // without corosync, there is no other host to warn of
    members_read(&members);
    nodes_read(&nodes, &ignored);
    for (unsigned i = 0; i < nodes.count; i++) {
        if ((members.online >> i & 1) == 0)
            tool_warn("warning: %s is down or cut off, and was left out", nodes.each[i].name);
    }
}

// Each step ends on all hosts before the next begins, so no VM goes to a host that is about to
// close.
static int run_everywhere(const struct cli_call *call, const char *const *steps,
                          uint64_t timeout_ms, const char *outcome)
{
    TEXT(timeout, NAME_MAX);
    TEXT(why, 2 * PATH_MAX);
    if (cli_has(call, "timeout"))
        text_add(&timeout, "%llums", (unsigned long long)timeout_ms);
    else
        text_add(&timeout, HOST_SHUTDOWN_DEFAULT_TIME);
    for (const char *const *step = steps; *step != NULL; step++) {
        if (!host_step_run_everywhere(*step, timeout.bytes, &why))
            return tool_fail(code_or(&why, CODE_HOST_STEP), "%s%s", why.bytes,
                             step == steps ? "; nothing was changed" : "");
    }
    warn_of_absent_hosts();
    tool_say("%s", outcome);
    return TOOL_EXIT_OK;
}

// Pacemaker stops before this command runs, and may take long. multi-user.target is the first unit
// to stop. 0 if the host is not shutting down, or has no systemd.
static uint64_t shutdown_age_ms(void)
{
    enum { DECIMAL = 10, US_PER_MS = 1000 };
    static const char left[] = "ActiveExitTimestampMonotonic=";
    const char *const show[] = {"systemctl", "show",
                                "--property=ActiveState,ActiveExitTimestampMonotonic",
                                "multi-user.target", NULL};
    CLEANUP_FREE char *said = NULL;
    TEXT(ignored, 1); // if systemd does not answer, the shutdown counts as just begun
    if (access("/run/systemd/system", F_OK) != 0 || !command_run(show, NULL, &said, &ignored) ||
        strstr(said, "ActiveState=inactive") == NULL || strstr(said, left) == NULL)
        return 0;
    uint64_t left_ms = strtoull(strstr(said, left) + strlen(left), NULL, DECIMAL) / US_PER_MS;
    return left_ms != 0 ? clock_now_ms(CLOCK_MONOTONIC) - left_ms : 0;
}

// A --timeout alone has always been the limit for everything. What runs before Pacemaker's stop
// gets half of that, and what runs after it gets the rest, but always a tenth of --timeout.
static int parse_limits(const struct cli_call *call, uint64_t *timeout_ms, uint64_t *extension_ms)
{
    enum { LEAST_PART = 10 };
    static const struct value_rule rule = {
        .name = "--max-time", .example = "25min", .min = TIMEOUT_MS_MIN, .max = TIMEOUT_MS_MAX};
    const char *given = cli_value(call, "max-time");
    uint64_t most_ms = cli_has(call, "timeout") ? *timeout_ms : HOST_SHUTDOWN_MS_MAX;
    TEXT(why, VALUE_WHY_BYTES);
    if (given != NULL && cli_has(call, "all-hosts"))
        return tool_refuse("--max-time cannot be used with --all-hosts");
    if (given != NULL && !value_parse_duration(given, &rule, &most_ms, &why))
        return tool_refuse("%s", why.bytes);
    most_ms = MAX(most_ms, *timeout_ms);
    if (cli_has(call, "before-pacemaker"))
        most_ms /= 2;
    most_ms -= MIN(shutdown_age_ms(), most_ms);
    *timeout_ms = MAX(MIN(*timeout_ms, most_ms), *timeout_ms / LEAST_PART);
    *extension_ms = most_ms > *timeout_ms ? most_ms - *timeout_ms : 0;
    return CLI_CONTINUE;
}

static int run_host_shutdown(const struct cli_call *call)
{
    struct tool_options options;
    uint64_t timeout_ms, extension_ms = 0;
    int status = parse(call, &options, &timeout_ms);
    if (status == CLI_CONTINUE)
        status = parse_limits(call, &timeout_ms, &extension_ms);
    if (status != CLI_CONTINUE)
        return status;
    if (cli_has(call, "all-hosts"))
        return run_everywhere(call, (const char *[]){"ready", "close", "shutdown", NULL},
                              timeout_ms,
                              "No VM runs on the hosts that are up. Power them off, in any order.");
    vm_log_begin();
    bool is_done = cli_has(call, "before-pacemaker")
                       ? host_guests_stop_unmigrated(timeout_ms, extension_ms)
                       : host_guests_stop(timeout_ms, extension_ms);
    return is_done ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

static int run_host_start(const struct cli_call *call)
{
    struct tool_options options;
    uint64_t timeout_ms;
    int status = parse(call, &options, &timeout_ms);
    if (status != CLI_CONTINUE)
        return status;
    if (cli_has(call, "all-hosts") && cli_has(call, "on-boot"))
        return tool_refuse("give either --all-hosts or --on-boot, not both");
    if (cli_has(call, "all-hosts"))
        return run_everywhere(call, (const char *[]){"ready", "resume", NULL}, timeout_ms,
                              "All hosts take VMs again. HA restores the protected ones.");
    vm_log_begin();
    const struct start_wish wish = tool_start_wish(&options);
    return host_guests_start(&wish, cli_has(call, "on-boot"), timeout_ms, &tool_remarks)
               ? TOOL_EXIT_OK
               : TOOL_EXIT_FAILURE;
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_host_shutdown_command = {
    .name = "shutdown",
    .summary = "Migrate, save or shut down all VMs of this node",
    .notes = "Each VM follows its --on-host-shutdown. The node then refuses incoming migrations "
             "until 'lunvm host start' or the next boot. lunvm-guests.service runs this when the "
             "host shuts down.",
    .examples = "lunvm host shutdown --timeout 5min\n"
                "lunvm host shutdown --all-hosts\n",
    .options = {CLI_OPTIONS(
        {.name = "timeout",
         .value = "TIME",
         .help = "Power off the VMs that still run after this time (default: "
                 "10min, in which the copying of their memory does not count)"},
        {.name = "max-time",
         .value = "TIME",
         .help = "Let that copying extend --timeout up to this time after the host's shutdown has "
                 "begun (default: 25min, or not at all if --timeout is given)"},
        {.name = "before-pacemaker", .is_hidden = true},
        {.name = "all-hosts", .help = "On all hosts, before the whole cluster is powered off"})},
    .run = run_host_shutdown,
};

const struct cli_command tool_host_start_command = {
    .name = "start",
    .summary = "Restore the VMs that a shutdown of this host has saved",
    .notes = "lunvm-guests.service runs this when the host boots.",
    .examples = "lunvm host start\n",
    .options =
        {CLI_OPTIONS(
             {.name = "timeout",
              .value = "TIME",
              .help = "How long to wait for their volumes and for Pacemaker (default: 10min)"},
             {.name = "all-hosts",
              .help = "On all hosts, to undo 'lunvm host shutdown --all-hosts'"},
             {.name = "on-boot",
              .help = "Also start the VMs of 'lunvm autostart', once for each boot of this host",
              .details = "The command then watches for further volumes until the timeout."}),
         tool_restore_options},
    .run = run_host_start,
};

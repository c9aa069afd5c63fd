// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/tool/monitor/monitor_command.h"

#include "hypervisor/manage/alerts/destination.h"
#include "hypervisor/manage/history/archive.h"
#include "hypervisor/manage/records/host_log.h"
#include "hypervisor/tool/tool.h"

static int hand_over(const struct cli_call *call)
{
    return tool_become_helper(MONITOR_HELPER, call);
}

static const struct cli_option host_options[] = {
    {.name = "host", .help = "NAME is a host, and not a VM"},
    {0},
};

const struct cli_command tool_monitor_command = {
    .name = "monitor",
    .id = MONITOR_RUN,
    .summary = "Record the load of this host and its VMs, and send alerts",
    .notes = "Runs until it is stopped. 'lunvm host service' and 'lunvm host listen' start it.",
    .examples = "systemd-run lunvm host monitor\n",
    .run = hand_over,
};

const struct cli_command tool_history_command = {
    .name = "history",
    .id = MONITOR_HISTORY,
    .operands = "NAME",
    .summary = "Show the past CPU, memory, disk and network load of a VM or a host",
    .examples = "lunvm history web --period day\n"
                "lunvm history --host h1\n",
    .options = {host_options,
                CLI_OPTIONS({.name = "period",
                             .value = PERIOD_NAMES,
                             .help = "How far to look back (default: hour)"}),
                cli_json_options},
    .run = hand_over,
};

const struct cli_command tool_log_command = {
    .name = "log",
    .id = MONITOR_LOG,
    .operands = "NAME",
    .summary = "Show the log of a VM or a host, from any node",
    .examples = "lunvm log web\n"
                "lunvm log --host h2 --source kernel\n",
    .options = {host_options,
                CLI_OPTIONS({.name = "last",
                             .letters = "n",
                             .value = "N",
                             .help = "Number of lines, 1 to 2000 (default: 200)"},
                            {.name = "source",
                             .value = HOST_LOG_SOURCES,
                             .help = "With --host: whose messages to show (default: all)"}),
                cli_json_options},
    .run = hand_over,
};

const struct cli_command tool_tasks_command = {
    .name = "tasks",
    .id = MONITOR_TASKS,
    .summary = "List the tasks of the web console and the API on all hosts",
    .notes = "The newest comes first. 'lunfs events' also shows commands that were typed.",
    .examples = "lunvm tasks --last 20\n",
    .options = {CLI_OPTIONS({.name = "last",
                             .letters = "n",
                             .value = "N",
                             .help = "Only the newest N, and all that run (default: 300)"}),
                cli_json_options},
    .run = hand_over,
};

static const struct cli_option destination_options[] = {
    {.name = "type",
     .value = "TYPE",
     .help = "mail, webhook, teams, pagerduty or apprise",
     .details = "The default is webhook with a URL, and otherwise mail. apprise reaches Discord, "
                "Slack and many other services, and must be installed on every host."},
    {.name = "level",
     .value = DESTINATION_LEVELS,
     .help = "Least level to send (default: warning)"},
    {.name = "url-file",
     .value = "FILE",
     .help = "Read the URL from a file; - is standard input",
     .details = "For PagerDuty, the file has the integration key."},
    {.name = "to", .value = "ADDRESS", .help = "Send mail to this address", .repeats = true},
    {.name = "from", .value = "ADDRESS", .help = "Its sender (default: the first recipient)"},
    {.name = "server", .value = "HOST[:PORT]", .help = "The mail server"},
    {.name = "security",
     .value = DESTINATION_SECURITIES,
     .help = "Its encryption (default: starttls)",
     .details = "The default ports are 587, 465 and 25."},
    {.name = "user", .value = "USER", .help = "Log in there; an empty one removes the login"},
    {.name = "password-file",
     .value = "FILE",
     .help = "Read the password from a file; - is standard input"},
    {.name = "ehlo",
     .value = "NAME",
     .help = "Greet the mail server with this name",
     .details = "Without it or with an empty one, a host uses its fully qualified name, or else "
                "its address."},
    {.name = "proxy",
     .value = "URL",
     .help = "Use this HTTP proxy; an empty one removes it",
     .details = "It is http://HOST:PORT or https://HOST:PORT. A change removes its login."},
    {.name = "proxy-login-file",
     .value = "FILE",
     .help = "Read the proxy's USER:PASSWORD from a file"},
    {.name = "verify", .value = "on|off", .help = "Check the receiver's certificate (default: on)"},
    {0},
};

#define SUBCOMMAND(word, number, words, sentence, ...)                                             \
    CLI_COMMAND(.name = (word), .id = (number), .operands = (words), .summary = (sentence),        \
                .options = {__VA_ARGS__}, .run = hand_over)

const struct cli_command tool_alert_command = {
    .name = "alert",
    .summary = "Send the cluster's events and problems by mail, chat or webhook",
    .examples = "lunvm alert add on-call --to ops@example.org --server mail.example.org\n"
                "lunvm alert add chat --type teams --url-file url.txt\n"
                "lunvm alert test on-call\n",
    .subcommands =
        CLI_COMMANDS(SUBCOMMAND("add", MONITOR_ALERT_ADD, "DESTINATION", "Add a destination",
                                destination_options, tool_outcome_options),
                     SUBCOMMAND("set", MONITOR_ALERT_SET, "DESTINATION",
                                "Change the given settings of a destination", destination_options,
                                tool_outcome_options),
                     SUBCOMMAND("remove", MONITOR_ALERT_REMOVE, "DESTINATION",
                                "Remove a destination", tool_outcome_options),
                     SUBCOMMAND("test", MONITOR_ALERT_TEST, "DESTINATION",
                                "Send a test from this host", tool_outcome_options),
                     SUBCOMMAND("list", MONITOR_ALERT_LIST, NULL,
                                "List the destinations, and the conditions that were announced",
                                cli_json_options)),
};

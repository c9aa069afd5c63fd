// SPDX-License-Identifier: Apache-2.0
// lunfs qualify: whether a LUN behaves as the safety rules assume.
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/cli/value.h"
#include "base/json.h"
#include "fs/client/tool.h"
#include "fs/qualify/report.h"
#include "fs/qualify/supervise.h"

enum { EXIT_CONDITIONAL = 5, MINUTE_MS = 60000, WEEK_MS = 7 * 24 * 60 * MINUTE_MS };

// `option` has its dashes.
static bool read_time(const struct cli_call *call, const char *option, uint64_t *ms,
                      struct text *why)
{
    struct value_rule rule = {.name = option, .example = "10min", .min = 1000, .max = WEEK_MS};
    const char *value = cli_value(call, option + 2);
    return value == NULL || value_parse_duration(value, &rule, ms, why);
}

static bool read_options(const struct cli_call *call, struct trial_options *options,
                         struct text *why)
{
    static const struct value_rule rule = {
        .name = "--hosts", .example = "3", .min = 2, .max = QUALIFY_HOSTS_MAX};
    uint64_t hosts = 2;
    if (cli_has(call, "hosts") && !value_parse_number(cli_value(call, "hosts"), &rule, &hosts, why))
        return false;
    *options = (struct trial_options){
        .device = call->operands[0],
        .host_count = (unsigned)hosts,
        .duration_ms = UINT64_C(5) * MINUTE_MS,
        .timeout_ms = UINT64_C(3) * MINUTE_MS,
        .only_cleans = cli_has(call, "clean"),
    };
    return read_time(call, "--duration", &options->duration_ms, why) &&
           read_time(call, "--watch", &options->watch_ms, why) &&
           read_time(call, "--timeout", &options->timeout_ms, why);
}

static int conclude(const struct cli_call *call, const struct trial *trial, uint64_t elapsed_ms)
{
    static const int exit_codes[] = {
        [VERDICT_PASSED] = TOOL_EXIT_OK,
        [VERDICT_CONDITIONAL] = EXIT_CONDITIONAL,
        [VERDICT_FAILED] = TOOL_EXIT_DAMAGED,
        [VERDICT_INCOMPLETE] = TOOL_EXIT_FAILURE,
    };
    const struct trial_options *options = &trial->options;
    if (options->only_cleans && !trial->is_aborted)
        return tool_report(call, tool_result_flag("left_blank", true),
                           "%s has no data or key of a test any more", options->device);
    if (!trial->has_met)
        return tool_fail(TOOL_EXIT_FAILURE, "cannot %s %s: %s",
                         options->only_cleans ? "clean" : "test", options->device, trial->why);
    CLEANUP_JSON struct json_object *report = qualify_report(trial, elapsed_ms);
    if (cli_has(call, "json"))
        tool_print_json(json_object_get(report));
    else
        qualify_report_print(report);
    return exit_codes[qualify_verdict(trial)];
}

static int run_qualify(const struct cli_call *call)
{
    struct trial_options options;
    uint64_t begin_ms = trial_now_ms();
    TEXT(why, VALUE_WHY_BYTES);
    if (!read_options(call, &options, &why))
        return cli_refuse(call, "%s", why.bytes);
    if (geteuid() != 0)
        return tool_fail(TOOL_EXIT_FAILURE, "permission denied: run as root");
    struct trial *trial = qualify_run(&options);
    if (trial == NULL)
        return tool_fail(TOOL_EXIT_FAILURE, "cannot start the test: %s", strerror(errno));
    int exit_code = conclude(call, trial, trial_now_ms() - begin_ms);
    if (trial->is_seated && !trial->is_clean)
        exit_code = tool_fail(exit_code == TOOL_EXIT_OK ? TOOL_EXIT_FAILURE : exit_code,
                              "test data or a key may remain: run 'lunfs qualify --clean %s'",
                              options.device);
    qualify_release(trial);
    return exit_code;
}

static const struct cli_option qualify_options[] = {
    {.name = "hosts",
     .value = "N",
     .help = "Number of hosts that run this command, 2 to 16 (default: 2)"},
    {.name = "watch",
     .value = "TIME",
     .help = "After the checks, keep verifying for this long while you cause failures",
     .details = "Ctrl-C ends the watch early, with a verdict."},
    {.name = "duration",
     .value = "TIME",
     .help = "Approximate time for the checks (default: 5min)",
     .details = "Each check runs at least once on each path."},
    {.name = "timeout",
     .value = "TIME",
     .help = "Longest wait for another host or for the LUN (default: 3min)",
     .details = "During the watch it is at least 10min."},
    {.name = "clean",
     .help = "Only remove the data and keys of a test that was cut off on all hosts"},
    {0},
};

const struct cli_command tool_qualify_command = {
    .name = "qualify",
    .operands = "DEVICE",
    .summary = "Test whether a blank LUN is safe for lunfs",
    .notes = "Run the same command on each host. No cluster is needed. The LUN is blank again "
             "afterwards.\n"
             "Exit status: 0 passed, 5 passed only with certain mount options, 4 failed, 1 refused "
             "or incomplete.",
    .examples = "lunfs qualify /dev/mapper/mpatha\n"
                "lunfs qualify /dev/mapper/mpatha --hosts 3 --watch 10min\n",
    .options = {qualify_options, cli_json_options},
    .run = run_qualify,
};

// SPDX-License-Identifier: Apache-2.0
// The scrub runs in the daemon; this verb begins it, shows how far it is, and ends it on Ctrl-C.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/block/block_device.h"
#include "base/cli/value.h"
#include "base/escape.h"
#include "base/host/clock.h"
#include "base/host/progress.h"
#include "base/host/stop_request.h"
#include "base/json.h"
#include "base/plural.h"
#include "base/text.h"
#include "fs/client/tool.h"
#include "fs/client/tool_lost_data.h"
#include "fs/control/status_volume.h"
#include "fs/format/format.h"

enum {
    LOOK_EVERY_MS = 250,
    RATE_MIB_DEFAULT = 20,
    RATE_MIB_MAX = 1 << 20,
    MIB = 1 << 20,
    SEARCH_MS = 600000, // for the names of files
};

struct scrubbing {
    struct tool_target target;
    bool is_json, reads_data;
    uint64_t bytes_per_s;
    struct stop_request stop;
    struct progress progress;
    char what[64];             // is looked at
    unsigned long long seen;   // lines that were shown
    struct json_object *lines; // all of them, for --json
};

static struct json_object *ask(struct scrubbing *scrubbing, const char *action)
{
    struct json_object *arguments = json_object_new_object();
    json_add_text(arguments, "action", action);
    json_add_number(arguments, "from", scrubbing->seen);
    json_add_number(arguments, "blocks_per_second", scrubbing->bytes_per_s / BLOCK_BYTES);
    json_add_flag(arguments, "data", scrubbing->reads_data);
    // A second start would be refused.
    struct json_object *answer = strcmp(action, "start") == 0
                                     ? tool_target_ask(&scrubbing->target, "scrub", arguments)
                                     : tool_target_follow(&scrubbing->target, "scrub", arguments);
    json_object_put(arguments);
    return answer;
}

static void show_lines(struct scrubbing *scrubbing, struct json_object *answer)
{
    unsigned count = json_count(answer, "lines");
    if (count > 0)
        progress_clear(&scrubbing->progress);
    for (unsigned i = 0; i < count; i++) {
        struct json_object *line = json_element(answer, "lines", i);
        json_object_array_add(scrubbing->lines, json_object_get(line));
        if (!scrubbing->is_json)
            escape_printf("%s\n", json_object_get_string(line));
    }
    scrubbing->seen += count;
}

static void show_progress(struct scrubbing *scrubbing, struct json_object *answer)
{
    if (strcmp(scrubbing->what, json_text(answer, "what")) != 0) {
        text_copy(scrubbing->what, sizeof(scrubbing->what), json_text(answer, "what"));
        progress_begin(&scrubbing->progress, scrubbing->what, NULL);
    }
    progress_update(&scrubbing->progress, clock_now_ns(CLOCK_MONOTONIC),
                    json_number(answer, "done"), json_number(answer, "total"));
}

// One that runs already is watched. NULL: the reason was printed.
static struct json_object *begin(struct scrubbing *scrubbing)
{
    struct json_object *answer = ask(scrubbing, "look");
    if (answer == NULL || json_flag(answer, "running"))
        return answer;
    json_object_put(answer);
    return ask(scrubbing, "start");
}

static struct json_object *watch(struct scrubbing *scrubbing)
{
    const struct timespec pause = {0, LOOK_EVERY_MS * 1000000L};
    struct json_object *answer = begin(scrubbing);
    while (answer != NULL) {
        show_lines(scrubbing, answer);
        if (!json_flag(answer, "running"))
            break;
        show_progress(scrubbing, answer);
        json_object_put(answer);
        nanosleep(&pause, NULL);
        answer = ask(scrubbing, stop_request_has_come(&scrubbing->stop) ? "stop" : "look");
    }
    progress_clear(&scrubbing->progress);
    return answer;
}

// Nobody is to take a scrub for more than it was.
static void print_left_out(struct json_object *answer)
{
    unsigned long long in_use = json_number(answer, "groups_in_use");
    unsigned long long changed = in_use - json_number(answer, "groups_compared");
    if (!json_flag(answer, "links_compared")) {
        puts("directories changed during the scrub: link counts, space and quotas were not "
             "cross-checked");
        return;
    }
    if (changed > 0)
        printf("%llu of %llu allocation group%s changed during the scrub: space was not "
               "cross-checked there\n",
               changed, in_use, plural_s(in_use));
    if (!json_flag(answer, "quotas_compared"))
        puts("quotas changed during the scrub: quota usage was not cross-checked");
}

static void print_lost_data(struct json_object *answer)
{
    unsigned count = json_count(answer, "unreadable_data");
    for (unsigned i = 0; i < count; i++) {
        TEXT(line, PATH_MAX + 128);
        tool_lost_data_to_text(answer, i, &line);
        escape_printf("%s\n", line.bytes);
    }
    if (json_flag(answer, "unreadable_data_truncated"))
        puts("see the log for more unreadable ranges");
}

static void print_end(const struct scrubbing *scrubbing, struct json_object *answer)
{
    unsigned long long problems = json_number(answer, "problems");
    unsigned long long blocks = json_number(answer, "blocks_read");
    unsigned long long ms = json_number(answer, "elapsed_ms");
    if (problems > scrubbing->seen)
        printf("see the log for %llu more problem%s\n", problems - scrubbing->seen,
               plural_s(problems - scrubbing->seen));
    if (json_flag(answer, "data")) {
        print_lost_data(answer);
        problems += json_count(answer, "unreadable_data");
    }
    escape_printf("%s: ", scrubbing->target.name);
    if (problems == 0)
        printf("no problems in %llu block%s", blocks, plural_s(blocks));
    else
        printf("%llu problem%s in %llu block%s", problems, plural_s(problems), blocks,
               plural_s(blocks));
    printf(", %llu.%llu s\n", ms / 1000, ms % 1000 / 100);
    if (problems == 0 && json_text(answer, "ended_by")[0] == '\0')
        print_left_out(answer);
    tool_print_needs_fsck(answer);
}

static int end(struct scrubbing *scrubbing, struct json_object *answer)
{
    bool is_whole = json_text(answer, "ended_by")[0] == '\0';
    bool has_problems = json_number(answer, "problems") > 0;
    if (json_flag(answer, "data")) {
        tool_lost_data_name(answer, scrubbing->target.name, SEARCH_MS);
        has_problems = has_problems || json_count(answer, "unreadable_data") > 0;
    }
    if (!is_whole)
        tool_fail(0, "%s: the scrub is incomplete: %s", scrubbing->target.name,
                  json_text(answer, "ended_by"));
    if (scrubbing->reads_data && !json_flag(answer, "data")) {
        tool_fail(
            0, "%s: no data was read: a scrub without --data was running, or the daemon is too old",
            scrubbing->target.name);
        is_whole = false;
    }
    if (scrubbing->is_json) {
        json_object_object_add(answer, "lines", json_object_get(scrubbing->lines));
        tool_print_json(json_object_get(answer));
    } else {
        print_end(scrubbing, answer);
    }
    return has_problems ? TOOL_EXIT_DAMAGED : is_whole ? TOOL_EXIT_OK : TOOL_EXIT_FAILURE;
}

static bool take_rate(const struct cli_call *call, uint64_t *bytes_per_s)
{
    const struct value_rule rule = {.name = "--rate",
                                    .example = "20M",
                                    .bare_unit = MIB,
                                    .min = BLOCK_BYTES,
                                    .max = (uint64_t)RATE_MIB_MAX * MIB,
                                    .allows_zero = true};
    const char *rate = cli_value(call, "rate");
    TEXT(why, VALUE_WHY_BYTES);
    *bytes_per_s = (uint64_t)RATE_MIB_DEFAULT * MIB;
    bool is_valid = rate == NULL || value_parse_rate(rate, &rule, bytes_per_s, &why);
    if (!is_valid)
        cli_refuse(call, "%s", why.bytes);
    return is_valid;
}

static int run_scrub(const struct cli_call *call)
{
    struct scrubbing scrubbing = {
        .is_json = cli_has(call, "json"), .reads_data = cli_has(call, "data"), .what = ""};
    if (!take_rate(call, &scrubbing.bytes_per_s))
        return TOOL_EXIT_USAGE;
    if (!tool_find(call->operands[0], &scrubbing.target))
        return TOOL_EXIT_FAILURE;
    if (!scrubbing.target.is_mounted)
        return tool_fail(
            TOOL_EXIT_FAILURE,
            "%s is not mounted on this node; use 'fsck.lunfs -n' to check an unmounted volume",
            scrubbing.target.name);
    stop_request_init(&scrubbing.stop);
    progress_init(&scrubbing.progress);
    scrubbing.lines = json_object_new_array();
    struct json_object *answer = watch(&scrubbing);
    int exit_code = answer != NULL ? end(&scrubbing, answer) : (int)TOOL_EXIT_FAILURE;
    json_object_put(answer);
    json_object_put(scrubbing.lines);
    return exit_code;
}

static const struct cli_option scrub_options[] = {
    {.name = "data", .help = "Also read the data of all files, and list what is unreadable"},
    {.name = "rate",
     .value = "RATE",
     .help = "Read at most this much per second, in MiB if it has no unit; 0 for no limit "
             "(default: 20M)"},
    {0},
};

const struct cli_command tool_scrub_command = {
    .name = "scrub",
    .operands = "MOUNT",
    .summary = "Check all metadata of a mounted volume",
    .examples = "lunfs scrub /vm\n"
                "lunfs scrub /vm --data --rate 200M\n",
    .options = {scrub_options, cli_json_options},
    .run = run_scrub,
};

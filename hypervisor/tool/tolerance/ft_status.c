// SPDX-License-Identifier: Apache-2.0
// lunvm ft status, and the group of all subcommands.
#include <inttypes.h>
#include <string.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/escape.h"
#include "base/host/paths.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/parallel_map.h"
#include "hypervisor/manage/tolerance/standby_status.h"
#include "hypervisor/tool/tolerance/ft_commands.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/files/vm_tolerance.h"
#include "hypervisor/vm/vm_glance.h"

static const double us_per_ms = 1000;

static bool is_in_state(struct json_object *status, const char *state)
{
    return strcmp(json_text(status, "state"), state) == 0;
}

// --- one VM --------------------------------------------------------------------------------------

static void print_figures(struct json_object *status)
{
    uint64_t epochs = json_number(status, "epochs");
    TEXT(size, NAME_MAX);
    text_add_size(
        &size, json_number(status, is_in_state(status, "copying") ? "left_bytes" : "sent_bytes"));
    if (is_in_state(status, "copying"))
        printf("left         %s\n", size.bytes);
    if (!is_in_state(status, "ready") || epochs == 0)
        return;
    printf("checkpoints  %" PRIu64 ", with %s\n", epochs, size.bytes);
    printf("pause        %.1f ms median, %.1f ms at most\n",
           (double)json_number(status, "pause_median_us") / us_per_ms,
           (double)json_number(status, "pause_max_us") / us_per_ms);
    printf("commit       %.1f ms on average\n",
           (double)json_number(status, "commit_us") / us_per_ms / (double)epochs);
    printf("compared     %llu MiB; %llu pages differed, and were repaired\n",
           json_number(status, "compared_bytes") >> 20, json_number(status, "repaired_pages"));
}

static void print_member(struct json_object *status, const char *label, const char *name)
{
    if (json_text_or(status, name, NULL) != NULL)
        escape_printf("%-12s %s\n", label, json_text(status, name));
}

static void print_one(struct json_object *status)
{
    printf("enabled      %s\n", json_flag(status, "enabled") ? "yes" : "no");
    print_member(status, "unsupported", "unsupported");
    print_member(status, "state", "state");
    print_member(status, "reason", "reason");
    print_member(status, "host", "host");
    print_member(status, "standby", "standby");
    print_member(status, "preferred", "preferred_standby");
    if (json_flag(status, "enabled"))
        printf("timeout      %llu ms\n%s", json_number(status, "timeout_ms"),
               json_flag(status, "compress") ? "compress     yes\n" : "");
    print_figures(status);
    if (json_number(status, "losses") > 0)
        escape_printf("losses       %llu; the last: %s\n", json_number(status, "losses"),
                      json_text(status, "last_loss"));
}

static int show_one(struct vm *vm, const struct tool_options *options)
{
    CLEANUP_JSON struct json_object *status = standby_status_describe(vm);
    if (options->json)
        cli_json_print(status);
    else
        print_one(status);
    return TOOL_EXIT_OK;
}

// --- all VMs -------------------------------------------------------------------------------------

// Null for each VM that is not fault tolerant.
static struct json_object *describe_part(const void *context, size_t first, size_t end)
{
    static struct vm vm;
    const struct paths *directories = context;
    struct json_object *rows = json_object_new_array();
    struct vm_glance glance = {.folder = ""};
    for (size_t i = first; i < end; i++) {
        TEXT(ignored, 1); // a VM that cannot be loaded counts as not fault tolerant
        bool is_loaded = vm_glance_load(&glance, &vm, directories->each[i], &ignored);
        json_object_array_add(rows, is_loaded && vm_tolerance_may_be_enabled(&vm)
                                        ? standby_status_describe(&vm)
                                        : NULL);
        if (is_loaded)
            vm_unload(&vm);
    }
    vm_glance_end(&glance);
    return rows;
}

static void print_all(struct json_object *rows)
{
    struct cli_table table;
    cli_table_init(&table, "NAME\tHOST\tSTANDBY\tSTATE\t>PAUSE\tREASON");
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *row = json_at(rows, i);
        cli_table_add(&table, "%s", json_text(row, "name"));
        cli_table_add(&table, "%s", json_text_or(row, "host", "-"));
        cli_table_add(&table, "%s", json_text_or(row, "standby", "-"));
        cli_table_add(&table, "%s", json_text(row, "state"));
        if (is_in_state(row, "ready"))
            cli_table_add(&table, "%.1f ms",
                          (double)json_number(row, "pause_median_us") / us_per_ms);
        else
            cli_table_add(&table, "-");
        cli_table_add(&table, "%s", json_text(row, "reason"));
    }
    cli_table_finish(&table, stdout);
}

static int show_all(const struct tool_options *options)
{
    CLEANUP_PATHS struct paths directories = {.count = 0};
    TEXT(why, FT_WHY_BYTES);
    if (!vm_names_list(NULL, &directories, &why))
        return tool_fail_why(CODE_FAILED, &why);
    CLEANUP_JSON struct json_object *all =
        parallel_map(describe_part, &directories, directories.count);
    CLEANUP_JSON struct json_object *rows = json_object_new_array();
    for (size_t i = 0; i < json_length(all); i++) {
        if (json_at(all, i) != NULL)
            json_object_array_add(rows, json_object_get(json_at(all, i)));
    }
    if (options->json)
        cli_json_print(rows);
    else if (json_length(rows) == 0)
        tool_say("No VM is fault tolerant.");
    else
        print_all(rows);
    return TOOL_EXIT_OK;
}

// --- command line --------------------------------------------------------------------------------

static int run_status(const struct cli_call *call)
{
    struct tool_options options;
    TEXT(why, 3 * PATH_MAX);
    int status = tool_parse(call, &options);
    if (status != CLI_CONTINUE)
        return status;
    if (options.target == NULL)
        return show_all(&options);
    if (!vm_name_resolve(options.target, NULL, options.directories[0], &why))
        return tool_fail_why(CODE_NO_VM, &why);
    options.target = options.directories[0];
    return tool_on_target(&options, show_one);
}

const struct cli_command ft_status_command = {
    .name = "status",
    .operands = "[NAME]",
    .summary = "Show the standby of a VM, or of all fault-tolerant VMs",
    .examples = "lunvm ft status\n"
                "lunvm ft status db --json\n",
    .options = {cli_json_options},
    .run = run_status,
};

const struct cli_command tool_ft_command = {
    .name = "ft",
    .summary = "Keep a VM running when its host fails",
    .subcommands =
        CLI_COMMANDS(&ft_enable_command, &ft_disable_command, &ft_status_command, &ft_test_command),
};

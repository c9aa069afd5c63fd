// SPDX-License-Identifier: Apache-2.0
#include <json-c/json.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/text.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/vm.h"
#include "hypervisor/vm/vm_names.h"

static void add_text(struct json_object *row, const char *name, const char *text)
{
    json_object_object_add(row, name, json_object_new_string(text));
}

static void add_number(struct json_object *row, const char *name, int64_t number)
{
    json_object_object_add(row, name, json_object_new_int64(number));
}

static int64_t number_of(struct json_object *row, const char *name)
{
    return json_object_get_int64(json_object_object_get(row, name));
}

// --- what their keepers say ----------------------------------------------------------------------

static int64_t sum(struct json_object *usage, const char *name)
{
    struct json_object *disks = json_object_object_get(usage, "disks");
    int64_t all = 0;
    for (size_t i = 0; disks != NULL && i < json_object_array_length(disks); i++)
        all += number_of(json_object_array_get_idx(disks, i), name);
    return all;
}

// Between two answers to query-usage.
static void add_rates(struct json_object *row, struct json_object *before, struct json_object *now)
{
    int64_t passed_ns = number_of(now, "clock_ns") - number_of(before, "clock_ns");
    int64_t cpu_ns = number_of(now, "cpu_ns") - number_of(before, "cpu_ns");
    double seconds = (double)passed_ns / 1e9;
    if (passed_ns <= 0 || cpu_ns < 0)
        return; // it has begun again meanwhile
    add_number(row, "cpu_percent", 100 * cpu_ns / passed_ns);
    add_number(row, "resident_bytes", number_of(now, "memory_bytes"));
    add_number(row, "read_bytes_per_s",
               (int64_t)((double)(sum(now, "read_bytes") - sum(before, "read_bytes")) / seconds));
    add_number(row, "write_bytes_per_s",
               (int64_t)((double)(sum(now, "write_bytes") - sum(before, "write_bytes")) / seconds));
}

// All of them have the same second.
static void measure(struct json_object *rows)
{
    static struct vm vm;
    TEXT(ignored, PATH_MAX + 300);
    bool any_runs = false;
    for (int round = 0; round < 2; round++) {
        for (size_t i = 0; i < json_object_array_length(rows); i++) {
            struct json_object *row = json_object_array_get_idx(rows, i),
                               *before = json_object_object_get(row, "before");
            const char *directory =
                json_object_get_string(json_object_object_get(row, "directory"));
            if (json_object_object_get(row, "node") == NULL || !vm_load(&vm, directory, &ignored))
                continue;
            struct json_object *usage = tool_ask(&vm, "query-usage");
            vm_unload(&vm);
            any_runs = true;
            if (round == 0) {
                json_object_object_add(row, "before", usage);
                continue;
            }
            if (before != NULL && usage != NULL)
                add_rates(row, before, usage);
            json_object_object_del(row, "before");
            json_object_put(usage);
        }
        if (round == 0 && any_runs)
            sleep(1);
    }
}

// --- rows ----------------------------------------------------------------------------------------

static void add_state(struct json_object *row, const struct vm *vm)
{
    struct vm_runner runner;
    TEXT(state, 32);
    tool_find_state(vm, &runner, &state);
    json_object_object_add(row, "node",
                           runner.is_running ? json_object_new_string(runner.node) : NULL);
    add_text(row, "state", state.bytes);
}

static struct json_object *describe(const char *directory)
{
    static struct vm vm;
    TEXT(why, PATH_MAX + 300);
    struct json_object *row = json_object_new_object();
    add_text(row, "name", strrchr(directory, '/') + 1);
    add_text(row, "directory", directory);
    if (!vm_load(&vm, directory, &why)) {
        add_text(row, "problem", why.bytes);
        return row;
    }
    add_state(row, &vm);
    add_number(row, "memory_bytes", (int64_t)vm.machine.memory_bytes);
    add_number(row, "vcpus", vm.machine.vcpu_count);
    add_number(row, "disks", vm.disk_count);
    json_object_object_add(row, "disk_capacity_bytes", tool_disk_capacities(&vm));
    vm_unload(&vm);
    return row;
}

static void print_rates(struct json_object *row)
{
    TEXT(reads, 32);
    TEXT(writes, 32);
    if (json_object_object_get(row, "cpu_percent") == NULL)
        return;
    text_add_size(&reads, (uint64_t)number_of(row, "read_bytes_per_s"));
    text_add_size(&writes, (uint64_t)number_of(row, "write_bytes_per_s"));
    printf(" %4d%% %10s %10s", (int)number_of(row, "cpu_percent"), reads.bytes, writes.bytes);
}

static void print_row(struct json_object *row)
{
    struct json_object *node = json_object_object_get(row, "node"),
                       *problem = json_object_object_get(row, "problem");
    const char *name = json_object_get_string(json_object_object_get(row, "name"));
    TEXT(memory, 32);
    if (problem != NULL) {
        escape_printf("%-20s %s\n", name, json_object_get_string(problem));
        return;
    }
    text_add_size(&memory, (uint64_t)number_of(row, "memory_bytes"));
    escape_printf("%-20s %-16s %-9s %10s %5d", name,
                  node != NULL ? json_object_get_string(node) : "-",
                  json_object_get_string(json_object_object_get(row, "state")), memory.bytes,
                  (int)number_of(row, "vcpus"));
    print_rates(row);
    putchar('\n');
}

static void print(struct json_object *rows, const struct tool_options *options)
{
    if (options->json) {
        escape_puts_json(json_object_to_json_string_ext(rows, JSON_C_TO_STRING_PRETTY |
                                                                  JSON_C_TO_STRING_NOSLASHESCAPE));
        return;
    }
    printf("%-20s %-16s %-9s %10s %5s%s\n", "MACHINE", "NODE", "STATE", "MEMORY", "VCPUS",
           !tool_is_given(options, "no-rates") ? "   CPU     READ/s    WRITE/s" : "");
    for (size_t i = 0; i < json_object_array_length(rows); i++)
        print_row(json_object_array_get_idx(rows, i));
}

static int run_list(const struct cli_call *call)
{
    struct tool_options options;
    CLEANUP_PATHS struct paths machines = {.count = 0};
    TEXT(why, PATH_MAX + 200);
    int status = tool_parse(call, &options);
    if (status >= 0)
        return status;
    if (!vm_names_list(options.target, &machines, &why))
        return tool_fail("%s", why.bytes);
    struct json_object *rows = json_object_new_array();
    for (size_t i = 0; i < machines.count; i++)
        json_object_array_add(rows, describe(machines.each[i]));
    if (!cli_has(call, "no-rates"))
        measure(rows);
    print(rows, &options);
    json_object_put(rows);
    return TOOL_EXIT_OK;
}

// --- command line --------------------------------------------------------------------------------

static const struct cli_option list_options[] = {
    {.name = "no-rates", .help = "Do not spend a second measuring CPU and disk usage"},
    {0},
};

const struct cli_command tool_list_command = {
    .name = "list",
    .operands = "[DIRECTORY]",
    .summary = "List the VMs of all volumes, or those in a directory",
    .examples = "lunvm list\n",
    .options = {list_options, cli_json_options},
    .run = run_list,
};

// SPDX-License-Identifier: Apache-2.0
// lunvm hosts. It has three sources, and each may fail alone: corosync for the members, each host's
// listener for its size, and the volumes for VMs and maintenance mode. What is unknown is null.
#include <stdio.h>

#include "base/cli/json.h"
#include "base/cli/table.h"
#include "base/host/clock.h"
#include "base/json.h"
#include "base/text.h"
#include "hypervisor/link/members.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/cluster/background.h"
#include "hypervisor/manage/cluster/host_report.h"
#include "hypervisor/manage/cluster/host_request.h"
#include "hypervisor/manage/cluster/parallel_map.h"
#include "hypervisor/manage/cluster/shared_files.h"
#include "hypervisor/manage/ha/troubled_list.h"
#include "hypervisor/tool/tool.h"
#include "hypervisor/vm/catalog/vm_names.h"

enum { REPORT_MS = 3000, WHY_BYTES = 2 * PATH_MAX };

// --- the volumes ---------------------------------------------------------------------------------

struct usage {
    uint64_t vms, memory_bytes, vcpus;
};

// NULL unless it runs.
static struct json_object *describe_vm(const char *directory)
{
    static struct vm vm;
    struct vm_runner runner = {.is_running = false};
    TEXT(ignored, 1); // what cannot be read is not counted; `lunvm list` reports it
    if (vm_find(&vm, directory, &ignored))
        vm_find_runner(&vm, &runner);
    if (!runner.is_running)
        return NULL;
    struct json_object *row = json_object_new_object();
    json_add_text(row, "node", runner.node);
    if (!vm_load(&vm, directory, &ignored))
        return row;
    json_add_number(row, "memory_bytes", vm_memory_bytes(&vm));
    json_add_number(row, "vcpus", vm.machine.vcpu_count);
    vm_unload(&vm);
    return row;
}

static struct json_object *describe_vms(const void *context, size_t first, size_t end)
{
    const struct paths *directories = context;
    struct json_object *rows = json_object_new_array();
    for (size_t i = first; i < end; i++)
        json_object_array_add(rows, describe_vm(directories->each[i]));
    return rows;
}

static void count_vms(const struct nodes *nodes, const struct paths *directories,
                      struct usage *usages)
{
    struct json_object *rows = parallel_map(describe_vms, directories, directories->count);
    for (size_t i = 0; i < directories->count; i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        const char *host = json_text_or(row, "node", NULL);
        unsigned node = host != NULL ? nodes_find_host(nodes, host) : NODES_MAX;
        if (node == NODES_MAX)
            continue;
        usages[node].vms++;
        usages[node].memory_bytes += json_number(row, "memory_bytes");
        usages[node].vcpus += json_number(row, "vcpus");
    }
    json_object_put(rows);
}

// An object with a member for each host, or a sentence.
static struct json_object *read_volumes(const void *counts_vms)
{
    static struct nodes nodes;
    CLEANUP_PATHS struct paths directories = {.count = 0};
    struct usage usages[NODES_MAX] = {{0}};
    TEXT(why, WHY_BYTES);
    bool counts = *(const bool *)counts_vms;
    if (!nodes_read(&nodes, &why) || (counts && !vm_names_list(NULL, &directories, &why)))
        return json_object_new_string(why.bytes);
    count_vms(&nodes, &directories, usages);
    struct json_object *hosts = json_object_new_object();
    for (unsigned i = 0; i < nodes.count; i++) {
        struct json_object *host = json_add_object(hosts, nodes.each[i].name);
        json_add_flag(host, "maintenance", maintenance_is_set(nodes.each[i].name));
        if (!counts)
            continue;
        json_add_number(host, "vms", usages[i].vms);
        json_add_number(host, "vm_memory_bytes", usages[i].memory_bytes);
        json_add_number(host, "vm_vcpus", usages[i].vcpus);
    }
    return hosts;
}

// --- rows ----------------------------------------------------------------------------------------

static struct json_object *ask_listener(const void *host)
{
    TEXT(ignored, 1); // the row says that the host is not listening
    return host_request_report(host, 0, NULL, &ignored);
}

static void copy_members(struct json_object *row, struct json_object *from,
                         const char *const *names)
{
    for (; *names != NULL; names++)
        json_object_object_add(row, *names, json_object_get(json_object_object_get(from, *names)));
}

static void add_standbys(struct json_object *row, struct json_object *standbys)
{
    struct json_object_iter each;
    uint64_t bytes = 0;
    if (!json_object_is_type(standbys, json_type_object))
        return;
    json_object_object_foreachC(standbys, each) bytes += json_object_get_uint64(each.val);
    json_add_number(row, "standby_memory_bytes", bytes);
}

// Takes `report`, which is NULL if the listener has not answered, and adds one to `reports`.
static void add_report(struct json_object *row, struct json_object *report, bool is_local,
                       struct json_object *reports)
{
    json_add_flag(row, "listening", report != NULL);
    if (report == NULL && is_local)
        report = host_report_make(0, NULL);
    copy_members(row, report,
                 (const char *const[]){"cpus", "memory_bytes", "shutting_down", "bridges",
                                       "abilities", NULL});
    add_standbys(row, json_object_object_get(report, "standbys"));
    json_object_array_add(reports, report);
}

// A host is expected to have each volume that any host has.
static void add_missing_volumes(struct json_object *rows, struct json_object *reports)
{
    CLEANUP_PATHS struct paths mounts = {.count = 0};
    struct json_object_iter each;
    for (size_t i = 0; i < json_length(reports); i++) {
        struct json_object *volumes = json_object_object_get(json_at(reports, i), "volumes");
        if (!json_object_is_type(volumes, json_type_object))
            continue;
        json_add_array(json_at(rows, i), "missing_volumes");
        json_object_object_foreachC(volumes, each)
        {
            if (!paths_have(&mounts, each.key))
                paths_add(&mounts, each.key);
        }
    }
    for (size_t i = 0; i < json_length(rows); i++) {
        struct json_object *missing = json_object_object_get(json_at(rows, i), "missing_volumes");
        for (size_t j = 0; missing != NULL && j < mounts.count; j++) {
            if (host_report_lacks_volume(json_at(reports, i), mounts.each[j]))
                json_append_text(missing, mounts.each[j]);
        }
    }
}

struct json_object *tool_hosts_describe(bool counts_vms, struct text *problem)
{
    static struct nodes known;
    const struct nodes *nodes = &known;
    if (!nodes_read(&known, problem))
        return NULL;
    CLEANUP_JSON struct json_object *reports = json_object_new_array();
    struct background jobs[NODES_MAX] = {0};
    struct members members;
    members_read(&members);
    for (unsigned i = 0; i < nodes->count; i++) {
        if ((members.online >> i & 1) != 0)
            background_begin(&jobs[i], ask_listener, nodes->each[i].name);
    }
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + REPORT_MS;
    struct json_object *volumes = troubled_list_try(read_volumes, &counts_vms, problem);
    if (json_object_is_type(volumes, json_type_string))
        text_add(problem, "%s", json_object_get_string(volumes));
    struct json_object *rows = json_object_new_array();
    for (unsigned i = 0; i < nodes->count; i++) {
        struct json_object *row = json_append_object(rows);
        bool is_online = (members.online >> i & 1) != 0;
        json_add_text(row, "name", nodes->each[i].name);
        json_add_text(row, "address", nodes->each[i].addresses[0]);
        json_add_flag(row, "local", i == nodes->own);
        json_add_flag(row, "online", is_online);
        add_report(row, is_online ? background_end(&jobs[i], deadline_ms) : NULL, i == nodes->own,
                   reports);
        copy_members(
            row, json_object_object_get(volumes, nodes->each[i].name),
            (const char *const[]){"maintenance", "vms", "vm_memory_bytes", "vm_vcpus", NULL});
        json_add_text(row, "problem", problem->length > 0 ? problem->bytes : NULL);
    }
    json_object_put(volumes);
    add_missing_volumes(rows, reports);
    return rows;
}

// --- the table -----------------------------------------------------------------------------------

static void add_cell(struct cli_table *table, struct json_object *row, const char *name,
                     bool is_size)
{
    struct json_object *value = json_object_object_get(row, name);
    if (value != NULL && is_size)
        cli_table_add_size(table, json_object_get_uint64(value));
    else
        cli_table_add(table, "%s", value != NULL ? json_object_get_string(value) : "-");
}

static void print_table(struct json_object *rows)
{
    struct cli_table table;
    cli_table_init(&table, "HOST\tSTATE\t>CPUS\t>POOL\t>VMS\t>VM MEMORY");
    for (size_t i = 0; i < json_object_array_length(rows); i++) {
        struct json_object *row = json_object_array_get_idx(rows, i);
        bool is_online = json_flag(row, "online");
        TEXT(missing, PATH_MAX);
        for (unsigned j = 0; j < json_count(row, "missing_volumes"); j++)
            text_add(&missing, ", without %s",
                     json_object_get_string(json_element(row, "missing_volumes", j)));
        add_cell(&table, row, "name", false);
        cli_table_add(&table, "%s%s%s%s%s", is_online ? "online" : "offline",
                      !json_flag(row, "maintenance") ? ""
                      : json_number(row, "vms") > 0  ? ", maintenance (unfinished)"
                                                     : ", maintenance",
                      json_flag(row, "shutting_down") ? ", shutting down" : "",
                      is_online && !json_flag(row, "listening") ? ", not listening" : "",
                      missing.bytes);
        add_cell(&table, row, "cpus", false);
        add_cell(&table, row, "memory_bytes", true);
        add_cell(&table, row, "vms", false);
        add_cell(&table, row, "vm_memory_bytes", true);
    }
    cli_table_finish(&table, stdout);
}

static int run_hosts(const struct cli_call *call)
{
    TEXT(why, WHY_BYTES);
    struct json_object *rows = tool_hosts_describe(!cli_has(call, "no-vms"), &why);
    if (rows == NULL)
        return tool_fail_why(CODE_HOST_STEP, &why);
    if (cli_has(call, "json"))
        cli_json_print(rows);
    else
        print_table(rows);
    json_object_put(rows);
    if (why.length > 0 && !cli_has(call, "json"))
        tool_warn("warning: VMs and maintenance mode are unknown: %s", why.bytes);
    return TOOL_EXIT_OK;
}

const struct cli_command tool_hosts_command = {
    .name = "list",
    .summary = "List the hosts of the cluster with their state, size and running VMs",
    .notes = "The CPUs and the memory pool of another host are known only while it runs 'lunvm "
             "host listen'.",
    .examples = "lunvm host list\n",
    .options = {CLI_OPTIONS(
                    {.name = "no-vms", .help = "Do not count the VMs, which reads all of them"}),
                cli_json_options},
    .run = run_hosts,
};

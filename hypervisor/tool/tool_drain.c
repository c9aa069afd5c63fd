// SPDX-License-Identifier: Apache-2.0
// All machines leave a node, the calm ones first: they are gone soonest. Each goes to the node
// whose machines have the least memory, or, if that one does not take it, to the next.
#include <stdlib.h>
#include <string.h>

#include "base/host/stop_request.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/tool/tool_engine.h"
#include "hypervisor/tool/tool_protected.h"
#include "hypervisor/vm/catalog/vm_names.h"
#include "hypervisor/vm/vm.h"

struct leaver {
    struct vm *vm;
    uint64_t dirty_bytes_per_s;
};

struct drain {
    struct tool_options options;
    struct stop_request stop;
    struct nodes nodes;
    unsigned node; // that is drained
    uint64_t memory_bytes[NODES_MAX];
    struct leaver *leavers;
    size_t count;
    bool is_unsure; // a machine may be there that we know nothing of
};

// True: it is to leave, and is loaded.
static bool look_at(struct drain *drain, struct vm *vm, const char *directory)
{
    struct vm_runner runner = {.is_running = false};
    TEXT(why, PATH_MAX + 300);
    if (vm_find(vm, directory, &why))
        vm_find_runner(vm, &runner);
    if (!runner.is_running)
        return false;
    unsigned node = nodes_find_host(&drain->nodes, runner.node);
    if (node == NODES_MAX)
        text_fail(&why, CODE_NO_HOST,
                  "%s is running on %s, which is not a node name in corosync's configuration",
                  vm->name, runner.node);
    if (node == NODES_MAX || !vm_load(vm, directory, &why)) {
        drain->is_unsure = true;
        tool_fail_why(CODE_MOVE, &why);
        return false;
    }
    drain->memory_bytes[node] += vm_memory_bytes(vm);
    if (node != drain->node)
        vm_unload(vm);
    return node == drain->node;
}

static void find_leavers(struct drain *drain, const struct paths *machines)
{
    for (size_t i = 0; i < machines->count; i++) {
        struct vm *vm = memory_new(sizeof(*vm));
        if (!look_at(drain, vm, machines->each[i])) {
            free(vm);
            continue;
        }
        drain->leavers = memory_resize(drain->leavers, drain->count + 1, sizeof(*drain->leavers));
        drain->leavers[drain->count++] = (struct leaver){vm, tool_measure(vm)};
    }
}

static int by_calm(const void *a, const void *b)
{
    const struct leaver *one = a, *other = b;
    return (one->dirty_bytes_per_s > other->dirty_bytes_per_s) -
           (one->dirty_bytes_per_s < other->dirty_bytes_per_s);
}

static bool send_off(struct drain *drain, const struct vm *vm)
{
    bool is_tried[NODES_MAX] = {false};
    struct vm_runner runner;
    vm_find_runner(vm, &runner);
    if (runner.is_running && nodes_find_host(&drain->nodes, runner.node) != drain->node)
        return true; // it has left with a VM that it belongs to
    if (tool_engine_require(vm, ENGINE_MOVES) != TOOL_EXIT_OK)
        return false;
    is_tried[drain->node] = true;
    for (unsigned left = drain->nodes.count - 1; left > 0 && !stop_request_has_come(&drain->stop);
         left--) {
        unsigned best = drain->node;
        for (unsigned i = 0; i < drain->nodes.count; i++) {
            if (!is_tried[i] &&
                (is_tried[best] || drain->memory_bytes[i] < drain->memory_bytes[best]))
                best = i;
        }
        is_tried[best] = true;
        if (tool_protected_migrate(vm, drain->nodes.each[best].name, &drain->options,
                                   &drain->stop) == TOOL_EXIT_OK) {
            drain->memory_bytes[best] += vm_memory_bytes(vm);
            return true;
        }
    }
    return false;
}

static int send_all_off(struct drain *drain)
{
    size_t staying = 0;
    if (drain->count > 0)
        qsort(drain->leavers, drain->count, sizeof(*drain->leavers), by_calm);
    for (size_t i = 0; i < drain->count; i++) {
        staying += !send_off(drain, drain->leavers[i].vm);
        vm_unload(drain->leavers[i].vm);
        free(drain->leavers[i].vm);
    }
    free(drain->leavers);
    if (staying > 0)
        return tool_fail(CODE_HOST_NOT_EMPTY, "%zu of %zu VM%s could not be migrated off %s",
                         staying, drain->count, drain->count == 1 ? "" : "s",
                         drain->options.second);
    return drain->is_unsure ? TOOL_EXIT_FAILURE : TOOL_EXIT_OK;
}

static int run_drain(const struct cli_call *call)
{
    static struct drain drain;
    CLEANUP_PATHS struct paths machines = {.count = 0};
    TEXT(why, 2048);
    int status = tool_parse(call, &drain.options);
    if (status >= 0)
        return status;
    const struct node *node = nodes_read(&drain.nodes, &why)
                                  ? nodes_find(&drain.nodes, drain.options.second, &why)
                                  : NULL;
    if (node == NULL)
        return tool_fail_why(CODE_MOVE, &why);
    drain.node = (unsigned)(node - drain.nodes.each);
    if (!vm_names_list(drain.options.target, &machines, &why))
        return tool_fail_why(CODE_MOVE, &why);
    stop_request_init(&drain.stop);
    find_leavers(&drain, &machines);
    return send_all_off(&drain);
}

// --- command line --------------------------------------------------------------------------------

const struct cli_command tool_drain_command = {
    .name = "drain",
    .operands = "[DIRECTORY] NODE",
    .summary = "Live-migrate all VMs off a node",
    .notes = "Migrates the VMs that 'lunvm list [DIRECTORY]' shows on NODE.",
    .examples = "lunvm host drain n1 --if-busy force\n",
    .options = {tool_copy_options, tool_migration_options, tool_event_options},
    .run = run_drain,
};

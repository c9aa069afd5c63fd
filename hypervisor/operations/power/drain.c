// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/operations/power/drain.h"

#include <stdlib.h>

#include "base/cleanup.h"
#include "base/host/stop_request.h"
#include "base/memory.h"
#include "hypervisor/errors/failure.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/operations/target.h"
#include "hypervisor/vm/catalog/vm_names.h"

struct leaver {
    struct vm *vm;
    uint64_t dirty_bytes_per_s;
};

struct drain {
    const struct migration *migration;
    struct nodes nodes;
    unsigned node; // that is drained
    uint64_t memory_bytes[NODES_MAX];
    struct leaver *leavers;
    size_t count;
    bool is_unsure; // a VM may be there that could not be examined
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
        failure_remark(&why, CODE_MOVE, drain->migration->remarks);
        return false;
    }
    drain->memory_bytes[node] += vm_memory_bytes(vm);
    if (node != drain->node)
        vm_unload(vm);
    return node == drain->node;
}

static void find_leavers(struct drain *drain, const struct paths *directories)
{
    for (size_t i = 0; i < directories->count; i++) {
        struct vm *vm = memory_new(sizeof(*vm));
        if (!look_at(drain, vm, directories->each[i])) {
            free(vm);
            continue;
        }
        drain->leavers = memory_resize(drain->leavers, drain->count + 1, sizeof(*drain->leavers));
        drain->leavers[drain->count++] = (struct leaver){vm, memory_copy_measure(vm)};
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
    TEXT(why, 2 * PATH_MAX);
    struct vm_runner runner;
    vm_find_runner(vm, &runner);
    if (runner.is_running && nodes_find_host(&drain->nodes, runner.node) != drain->node)
        return true; // it has left with a VM that it belongs to
    if (!target_require(vm, ENGINE_MOVES, &why)) {
        failure_remark(&why, CODE_MOVE, drain->migration->remarks);
        return false;
    }
    is_tried[drain->node] = true;
    for (unsigned left = drain->nodes.count - 1;
         left > 0 && !stop_request_has_come(drain->migration->stop); left--) {
        unsigned best = drain->node;
        for (unsigned i = 0; i < drain->nodes.count; i++) {
            if (!is_tried[i] &&
                (is_tried[best] || drain->memory_bytes[i] < drain->memory_bytes[best]))
                best = i;
        }
        is_tried[best] = true;
        if (migration_run(vm, drain->nodes.each[best].name, drain->migration, &why)) {
            drain->memory_bytes[best] += vm_memory_bytes(vm);
            return true;
        }
        failure_remark(&why, CODE_MOVE, drain->migration->remarks);
    }
    return false;
}

static bool send_all_off(struct drain *drain, const char *node_name, struct text *why)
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
        return failure(why, CODE_HOST_NOT_EMPTY, "%zu of %zu VM%s could not be migrated off %s",
                       staying, drain->count, drain->count == 1 ? "" : "s", node_name);
    return !drain->is_unsure || failure(why, CODE_HOST_NOT_EMPTY, "%s may not be empty", node_name);
}

bool drain_run(const char *directory, const char *node_name, const struct migration *migration,
               struct text *why)
{
    CLEANUP_FREE struct drain *drain = memory_new(sizeof(*drain));
    CLEANUP_PATHS struct paths directories = {.count = 0};
    const struct node *node =
        nodes_read(&drain->nodes, why) ? nodes_find(&drain->nodes, node_name, why) : NULL;
    if (node == NULL || !vm_names_list(directory, &directories, why))
        return failure_or(why, CODE_MOVE);
    drain->migration = migration;
    drain->node = (unsigned)(node - drain->nodes.each);
    stop_request_init(migration->stop);
    find_leavers(drain, &directories);
    return send_all_off(drain, node_name, why);
}

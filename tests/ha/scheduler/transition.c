// SPDX-License-Identifier: Apache-2.0
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/text.h"
#include "hypervisor/manage/cluster/command.h"
#include "hypervisor/manage/ha/ha_plan.h"
#include "tests/ha/scheduler/world.h"

enum { ROUNDS_MAX = 12, ARGUMENTS_MAX = 20, WHY_BYTES = 600, DECIMAL = 10 };

// What one transition does to a VM; each is a host or WORLD_NOWHERE.
struct actions {
    int start, stop, arrival;
};

static char *print(const struct xml *root)
{
    char *text = NULL;
    size_t length;
    FILE *out = open_memstream(&text, &length);
    CHECK(out != NULL);
    xml_print(root, out);
    CHECK(fclose(out) == 0);
    return text;
}

static struct xml *load(const struct world *world, const char *path)
{
    CLEANUP_FREE char *text = NULL;
    size_t capacity = 0;
    TEXT(why, WHY_BYTES);
    FILE *file = fopen(path, "re");
    CHECK(file != NULL && getdelim(&text, &capacity, '\0', file) > 0 && fclose(file) == 0);
    // NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it does not see CLEANUP_FREE
    struct xml *root = xml_parse(text, &why);
    if (root == NULL)
        world_fail(world, "%s: %s", path, why.bytes);
    return root;
}

static bool has_action(const struct xml *graph, const char *id)
{
    for (const struct xml *synapse = graph->first; synapse != NULL; synapse = synapse->next) {
        if (xml_has(xml_child(synapse, "action_set")->first, "id", id))
            return true;
    }
    return false;
}

// Pacemaker lets a migration wait for the start of the VM that it is ordered after, even if that
// has no host. It executes the other actions, and migrates in the next transition.
static bool drop_stuck_action(struct xml *graph)
{
    for (struct xml *synapse = graph->first; synapse != NULL; synapse = synapse->next) {
        const struct xml *trigger = xml_child(synapse, "inputs")->first;
        while (trigger != NULL && has_action(graph, xml_get(trigger->first, "id")))
            trigger = trigger->next;
        if (trigger != NULL) {
            xml_remove(synapse);
            return true;
        }
    }
    return false;
}

// The files of the last run stay, for a look at a failure.
static void simulate(const struct world *world, struct xml **graph, struct xml **after)
{
    const char *arguments[ARGUMENTS_MAX] = {NULL};
    CLEANUP_FREE char *input = print(world->cib.root);
    TEXT(graph_path, PATH_MAX);
    TEXT(after_path, PATH_MAX);
    TEXT(why, WHY_BYTES);
    text_add(&graph_path, "%s/graph.xml", world->folder);
    text_add(&after_path, "%s/after.xml", world->folder);
    const char *const options[] = {"--xml-pipe",    "--simulate",     "--quiet",
                                   "--save-graph",  graph_path.bytes, "--save-output",
                                   after_path.bytes};
    size_t count = 0;
    for (; world->simulate[count] != NULL; count++)
        arguments[count] = world->simulate[count];
    CHECK(count + sizeof(options) / sizeof(options[0]) < ARGUMENTS_MAX);
    memcpy((void *)&arguments[count], (const void *)options, sizeof(options));
    unlink(graph_path.bytes);
    bool is_complete = command_run(arguments, input, NULL, &why), is_stuck = false;
    if (access(graph_path.bytes, F_OK) != 0)
        world_fail(world, "crm_simulate: %s", why.bytes);
    *graph = load(world, graph_path.bytes);
    while (!is_complete && drop_stuck_action(*graph))
        is_stuck = true;
    if (!is_complete && (!is_stuck || (*graph)->first == NULL))
        world_fail(world, "crm_simulate: %s", why.bytes);
    *after = load(world, after_path.bytes);
}

static struct actions find_actions(const struct world *world, const struct xml *graph, int vm)
{
    struct actions actions = {WORLD_NOWHERE, WORLD_NOWHERE, WORLD_NOWHERE};
    for (const struct xml *step = graph; step != NULL; step = xml_walk(graph, step)) {
        if (!xml_is(step, "rsc_op") || !xml_is(step->parent, "action_set") ||
            !xml_has(xml_child(step, "primitive"), "id", world->vms[vm].id))
            continue;
        int host = 0;
        while (!xml_has(step, "on_node", world->hosts[host].name))
            host++;
        actions.start = xml_has(step, "operation", "start") ? host : actions.start;
        actions.stop = xml_has(step, "operation", "stop") ? host : actions.stop;
        actions.arrival = xml_has(step, "operation", "migrate_from") ? host : actions.arrival;
    }
    return actions;
}

static void name_failures(const struct world_vm *vm, struct text *name)
{
    text_add(name, "fail-count-%s#start_0", vm->id);
}

// A host in standby mode is the only reason to touch a VM that runs. If the VM cannot leave, the
// agent lets go of it, and a later start is a live migration.
static void judge(const struct world *world, int index, const struct actions *actions)
{
    const struct world_vm *vm = &world->vms[index];
    bool is_touched = actions->stop != WORLD_NOWHERE || actions->arrival != WORLD_NOWHERE ||
                      (actions->start != WORLD_NOWHERE && actions->start != vm->host);
    if (vm->host != WORLD_NOWHERE && !world->hosts[vm->host].is_standby && is_touched &&
        !vm->is_released)
        world_fail(world, "rule 81: %s is stopped or moved, but runs on the healthy host %s",
                   vm->id, world->hosts[vm->host].name);
    if (!vm->is_wanted && actions->start != WORLD_NOWHERE)
        world_fail(world, "rule 82: %s is started, but a user has stopped it", vm->id);
}

static struct xml *find_or_add(struct xml *parent, const char *name, const char *id)
{
    struct xml *child = id != NULL ? xml_find(parent, name, "id", id) : xml_child(parent, name);
    return child != NULL ? child : xml_add(parent, name, XML_ATTRIBUTES(id ? "id" : NULL, id));
}

// Pacemaker records a start as pending before it runs the agent.
static void record_pending(struct world *world, int vm, int host)
{
    const char *name = world->hosts[host].name;
    struct xml *state = xml_find(world->cib.status, "node_state", "uname", name);
    struct xml *all = find_or_add(find_or_add(state, "lrm", NULL), "lrm_resources", NULL);
    struct xml *history = find_or_add(all, "lrm_resource", world->vms[vm].id);
    xml_add(
        history, "lrm_rsc_op",
        XML_ATTRIBUTES("operation", "start", "interval", "0", "call-id", "-1", "op-status", "-1"));
}

// Returns the host whose agent has refused the start, or WORLD_NOWHERE.
static int execute(struct world *world, int index, const struct actions *actions)
{
    struct world_vm *vm = &world->vms[index];
    TEXT(ignored, 1);
    if (actions->arrival != WORLD_NOWHERE) {
        vm->host = actions->arrival;
        world->migrations++;
        return WORLD_NOWHERE;
    }
    vm->is_released = vm->is_released || actions->stop != WORLD_NOWHERE;
    if (actions->start == WORLD_NOWHERE)
        return WORLD_NOWHERE;
    bool is_admitted = ha_plan_admit(&world->cib, resources_find_vm(&world->cib, vm->directory),
                                     world->hosts[actions->start].name, &ignored);
    ha_plan_renew(&world->cib);
    if (!is_admitted && actions->start != vm->host)
        return actions->start;
    vm->host = actions->start;
    vm->is_released = false;
    world->restarts++;
    return WORLD_NOWHERE;
}

// The simulator lets every start succeed.
static void record_refusal(struct world *world, int vm, int host)
{
    const struct xml *state = cib_find_state(&world->cib, world->hosts[host].name);
    TEXT(name, 2 * WORLD_NAME_BYTES);
    name_failures(&world->vms[vm], &name);
    xml_remove(xml_find(state, "lrm_resource", "id", world->vms[vm].id));
    world_set_transient(world, host, name.bytes, "INFINITY");
    world->refusals++;
}

// Pacemaker orders the actions of two hosts by the second in which they ended, and the simulator
// takes that from the real clock. Here a host can fail, return and start a VM within the second of
// a migration to it, which then looks unfinished. So each transition is a second of its own.
static void stamp_new_actions(const struct world *world, struct xml *status)
{
    TEXT(now, WORLD_NAME_BYTES);
    text_add(&now, "%u", world->transitions);
    for (struct xml *action = status; action != NULL; action = xml_walk(status, action)) {
        if (strtoull(xml_get(action, "last-rc-change"), NULL, DECIMAL) > world->transitions)
            xml_set(action, "last-rc-change", now.bytes);
    }
}

// Keeps the configuration, which the agents may have changed meanwhile.
static void take_status(struct world *world, const struct xml *after)
{
    struct xml *root = world->cib.root;
    char *text = NULL;
    size_t length;
    TEXT(why, WHY_BYTES);
    FILE *out = open_memstream(&text, &length);
    CHECK(out != NULL);
    (void)fprintf(out,
                  "<cib admin_epoch='0' epoch='1' num_updates='0' have-quorum='1' dc-uuid='1' "
                  "validate-with='%s'>",
                  world->schema);
    xml_print(xml_child(root, "configuration"), out);
    xml_print(xml_child(after, "status"), out);
    (void)fputs("</cib>", out);
    CHECK(fclose(out) == 0);
    cib_release(&world->cib);
    CHECK(cib_adopt(&world->cib, xml_parse(text, &why), &why));
    free(text);
}

// True if the scheduler had something to do.
static bool run_transition(struct world *world)
{
    struct xml *graph, *after;
    struct actions actions[WORLD_VMS];
    int refusers[WORLD_VMS] = {0};
    simulate(world, &graph, &after);
    world->transitions++;
    for (int vm = 0; vm < world->vm_count; vm++) {
        actions[vm] = find_actions(world, graph, vm);
        judge(world, vm, &actions[vm]);
        if (actions[vm].start != WORLD_NOWHERE)
            record_pending(world, vm, actions[vm].start);
    }
    for (int vm = 0; vm < world->vm_count; vm++)
        refusers[vm] = execute(world, vm, &actions[vm]);
    stamp_new_actions(world, xml_child(after, "status"));
    take_status(world, after);
    for (int vm = 0; vm < world->vm_count; vm++) {
        if (refusers[vm] != WORLD_NOWHERE)
            record_refusal(world, vm, refusers[vm]);
    }
    bool has_acted = graph->first != NULL;
    xml_free(graph);
    xml_free(after);
    return has_acted;
}

static bool renew_plan(struct world *world)
{
    CLEANUP_FREE char *before = print(world->cib.constraints);
    ha_plan_renew(&world->cib);
    CLEANUP_FREE char *after = print(world->cib.constraints);
    return strcmp(before, after) != 0;
}

// As after the resources' failure-timeout.
static bool expire_failures(struct world *world)
{
    bool had_any = false;
    for (int host = 0; host < world->host_count; host++) {
        for (int vm = 0; vm < world->vm_count; vm++) {
            TEXT(name, 2 * WORLD_NAME_BYTES);
            name_failures(&world->vms[vm], &name);
            had_any |= cib_get_transient(&world->cib, world->hosts[host].name, name.bytes) != NULL;
            world_set_transient(world, host, name.bytes, NULL);
        }
    }
    return had_any;
}

void world_settle(struct world *world)
{
    for (int round = 0; round < ROUNDS_MAX; round++) {
        bool has_acted = run_transition(world), has_planned = renew_plan(world);
        if (has_planned && renew_plan(world))
            world_fail(world, "the plan changes without a cause");
        if (has_acted || has_planned)
            continue;
        if (!expire_failures(world))
            return;
        renew_plan(world);
    }
    world_fail(world, "the scheduler and the planner do not come to rest");
}

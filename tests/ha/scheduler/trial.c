// SPDX-License-Identifier: Apache-2.0
// trial [--old-rules] FIRST_SEED COUNT SCHEMA FOLDER COMMAND...: random clusters, rules and
// failures through Pacemaker's scheduler, which COMMAND runs as crm_simulate. Checks rules 81
// to 83.
#include <json-c/json.h>
#include <stdlib.h>
#include <string.h>

#include "hypervisor/manage/ha/ha_plan.h"
#include "hypervisor/manage/ha/ha_warnings.h"
#include "tests/ha/scheduler/world.h"

enum { EVENTS = 4, TOLERANCE_MAX = 3, DECIMAL = 10 };
enum { FIRST_SEED = 1, COUNT, SCHEMA, FOLDER, COMMAND };
enum event { FAIL_ONE, FAIL_ANOTHER, FAIL_TWO, STANDBY, RETURN, RULE, EVENT_KINDS };

static bool is_warned_of(const struct world *world, const char *directory, const char *kind)
{
    struct json_object *warnings = ha_warnings_find(&world->cib);
    bool is_found = false;
    for (size_t i = 0; i < json_object_array_length(warnings); i++) {
        struct json_object *warning = json_object_array_get_idx(warnings, i);
        is_found |=
            strcmp(json_object_get_string(json_object_object_get(warning, "directory")),
                   directory) == 0 &&
            strcmp(json_object_get_string(json_object_object_get(warning, "kind")), kind) == 0;
    }
    json_object_put(warnings);
    return is_found;
}

static void check_placed(const struct world *world, int index)
{
    const struct world_vm *vm = &world->vms[index];
    const struct world_host *host = &world->hosts[vm->host];
    uint64_t used = host->others;
    for (int other = 0; other < world->vm_count; other++) {
        if (world->vms[other].host != vm->host)
            continue;
        used += world->vms[other].demand;
        if ((vm->apart_vms >> other & 1) != 0)
            world_fail(world, "%s and %s must be apart, but run on %s", vm->id,
                       world->vms[other].id, host->name);
    }
    if ((vm->banned_hosts >> vm->host & 1) != 0 || used > host->pool)
        world_fail(world, "%s runs on %s, which is %s", vm->id, host->name,
                   used > host->pool ? "overfull" : "banned");
}

// `promised` has the VMs that admission control has counted.
static void check(const struct world *world, unsigned promised)
{
    for (int index = 0; index < world->vm_count; index++) {
        const struct world_vm *vm = &world->vms[index];
        bool is_watched = vm->host != WORLD_NOWHERE && !vm->is_released;
        if (vm->host != WORLD_NOWHERE)
            check_placed(world, index);
        if (!is_watched && (promised >> index & 1) != 0)
            world_fail(
                world,
                "rule 83: %s has no host, although admission control has accepted the failure",
                vm->id);
        if (vm->is_wanted && is_watched == is_warned_of(world, vm->directory, "off"))
            world_fail(world, "rule 82: %s is %s", vm->id,
                       is_watched ? "said to be off" : "off without a warning");
    }
}

static unsigned watched_vms(const struct world *world)
{
    unsigned vms = 0;
    for (int vm = 0; vm < world->vm_count; vm++)
        vms |= world->vms[vm].host != WORLD_NOWHERE && !world->vms[vm].is_released ? 1U << vm : 0;
    return vms;
}

// The first host stays, as the coordinator. Returns how many hosts the event has taken away.
static int cause(struct world *world, enum event event)
{
    int host = 1 + (int)world_below(world, (unsigned)world->host_count - 1);
    bool is_usable = !world->hosts[host].is_down && !world->hosts[host].is_standby;
    if (event == RULE)
        world_change_rule(world);
    else if (event == RETURN && world->hosts[host].is_down)
        world_set_down(world, host, false);
    else if (event == RETURN || event == STANDBY)
        world_set_standby(world, host, event == STANDBY);
    else if (!world->hosts[host].is_down)
        world_set_down(world, host, true);
    return is_usable && event != RULE && event != RETURN;
}

// A promise lasts until a host returns or a rule changes. Returns how many failures it has covered.
static int run_trial(struct world *world)
{
    int tolerance = (int)world_below(world, TOLERANCE_MAX + 1), covered = 0;
    world_create(world, tolerance);
    world_settle(world);
    unsigned promised = 0;
    for (int vm = 0; vm < world->vm_count; vm++)
        promised |= world->vms[vm].is_wanted ? 1U << vm : 0;
    check(world, promised);
    for (int i = 0; i < EVENTS; i++) {
        enum event event = world_below(world, EVENT_KINDS);
        int lost = cause(world, event) + (event == FAIL_TWO ? cause(world, FAIL_ONE) : 0);
        if (world_below(world, 2) == 0) // the watcher is faster than the scheduler
            ha_plan_renew(&world->cib);
        world_settle(world);
        tolerance -= lost;
        check(world, tolerance >= 0 ? promised : 0);
        covered += tolerance >= 0 ? lost : 0;
        if (event == RULE || event == RETURN || tolerance < 0) {
            tolerance = world_tolerance(world, TOLERANCE_MAX);
            promised = watched_vms(world);
        }
    }
    cib_release(&world->cib);
    return covered;
}

int main(int argc, char **argv)
{
    static struct world world;
    int covered = 0;
    world.has_old_rules = argc > 1 && strcmp(argv[1], "--old-rules") == 0;
    argv += world.has_old_rules;
    if (argc - world.has_old_rules <= COMMAND)
        return EXIT_FAILURE;
    uint64_t first = strtoull(argv[FIRST_SEED], NULL, DECIMAL),
             count = strtoull(argv[COUNT], NULL, DECIMAL);
    world.schema = argv[SCHEMA];
    world.folder = argv[FOLDER];
    world.simulate = (const char *const *)&argv[COMMAND];
    for (world.seed = first; world.seed < first + count; world.seed++) {
        world.random = world.seed * UINT64_C(0x9e3779b97f4a7c15);
        covered += run_trial(&world);
    }
    printf("%u transitions, %u starts, %u migrations, %u starts refused, %d failures admitted\n",
           world.transitions, world.restarts, world.migrations, world.refusals, covered);
    return world.restarts > 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

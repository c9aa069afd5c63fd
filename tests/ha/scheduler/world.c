// SPDX-License-Identifier: Apache-2.0
#include "tests/ha/scheduler/world.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/host/paths.h"
#include "base/text.h"
#include "hypervisor/manage/ha/ha_plan.h"
#include "hypervisor/manage/placement/admission.h"

#define VOLUME "/vm"

enum { WHY_BYTES = 600, PRIORITIES = 3, RARELY = 6, SIZES = 8, POOL_MIN = 8, POOL_RANGE = 17 };

void world_fail(const struct world *world, const char *format, ...)
{
    va_list arguments;
    TEXT(sentence, WHY_BYTES);
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    printf("seed %" PRIu64 ": %s\n", world->seed, sentence.bytes);
    exit(EXIT_FAILURE);
}

unsigned world_below(struct world *world, unsigned limit)
{
    enum { WEAK_BITS = 33 };
    world->random = world->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (unsigned)(world->random >> WEAK_BITS) % limit;
}

// --- hosts ---------------------------------------------------------------------------------------

static struct xml *state_of(const struct world *world, int host)
{
    return xml_find(world->cib.status, "node_state", "uname", world->hosts[host].name);
}

void world_set_transient(struct world *world, int host, const char *name, const char *value)
{
    struct xml *state = state_of(world, host), *all = xml_child(state, "transient_attributes");
    TEXT(id, WORLD_NAME_BYTES);
    text_add(&id, "status-%d", host);
    if (all == NULL)
        all = xml_add(state, "transient_attributes", XML_ATTRIBUTES("id", id.bytes));
    cib_set(&world->cib, all, CIB_PARAMETERS, name, value);
}

void world_set_down(struct world *world, int host, bool is_down)
{
    struct xml *state = state_of(world, host);
    world->hosts[host].is_down = is_down;
    xml_set(state, "in_ccm", is_down ? "false" : "true");
    xml_set(state, "crmd", is_down ? "offline" : "online");
    xml_set(state, "join", is_down ? "down" : "member");
    xml_set(state, "expected", "member");
    world_set_transient(world, host, "lunfs-volume-vm", is_down ? NULL : "1");
    for (int vm = 0; vm < world->vm_count && is_down; vm++) {
        if (world->vms[vm].host == host)
            world->vms[vm].host = WORLD_NOWHERE;
    }
}

void world_set_standby(struct world *world, int host, bool is_standby)
{
    world->hosts[host].is_standby = is_standby;
    cib_set(&world->cib, cib_find_node(&world->cib, world->hosts[host].name), CIB_PARAMETERS,
            "standby", is_standby ? "on" : NULL);
}

static void add_host(struct world *world, int index, uint64_t pool)
{
    struct world_host *host = &world->hosts[index];
    TEXT(id, WORLD_NAME_BYTES);
    text_add(&id, "%d", index + 1);
    *host = (struct world_host){.pool = pool};
    (void)snprintf(host->name, sizeof(host->name), "%c%d", 'a' + world_below(world, WORLD_HOSTS),
                   index);
    host->others = world_below(world, 3) == 0 ? world_below(world, POOL_MIN) : 0;
    struct xml *node =
        xml_add(world->cib.nodes, "node", XML_ATTRIBUTES("id", id.bytes, "uname", host->name));
    xml_add(world->cib.status, "node_state", XML_ATTRIBUTES("id", id.bytes, "uname", host->name));
    resources_set_number(&world->cib, node, RESOURCE_POOL, host->pool);
    resources_set_number(&world->cib, node, RESOURCE_OTHERS, host->others);
    world_set_down(world, index, false);
}

// --- VMs -----------------------------------------------------------------------------------------

int world_tolerance(const struct world *world, int limit)
{
    CLEANUP_HA_PLAN struct ha_plan plan;
    int usable = 0, tolerance = 0;
    TEXT(ignored, 1);
    ha_plan_init(&plan, &world->cib);
    for (size_t vm = 0; vm < plan.model.vm_count; vm++)
        plan.model.vms[vm].host = restart_position(&plan.model.vms[vm], &plan.each[vm]);
    for (int host = 0; host < world->host_count; host++)
        usable += !world->hosts[host].is_down && !world->hosts[host].is_standby;
    while (tolerance < limit && tolerance + 1 < usable &&
           admission_check(&plan.model, tolerance + 1, &ignored))
        tolerance++;
    return tolerance;
}

static struct xml *resource_of(const struct world *world, int vm)
{
    return resources_find_vm(&world->cib, world->vms[vm].directory);
}

static void add_rule(struct world *world, int vm, int other, bool is_apart)
{
    if (world->has_old_rules)
        cib_set_option(&world->cib, RESOURCE_PLANNER, NULL);
    resources_add_rule(&world->cib, resource_of(world, vm), is_apart ? MODEL_APART : MODEL_WITH,
                       resource_of(world, other));
    cib_set_option(&world->cib, RESOURCE_PLANNER, "1");
    if (is_apart) {
        world->vms[vm].apart_vms |= 1U << other;
        world->vms[other].apart_vms |= 1U << vm;
    }
}

static void set_priority(struct world *world, int vm)
{
    static const char *const priorities[PRIORITIES] = {"-100", "0", "100"};
    cib_set(&world->cib, resource_of(world, vm), CIB_META, "priority",
            priorities[world_below(world, PRIORITIES)]);
}

// As `lunvm ha set`, which first makes a new rule true.
void world_change_rule(struct world *world)
{
    int vm = (int)world_below(world, (unsigned)world->vm_count);
    int other = (int)world_below(world, (unsigned)world->vm_count);
    set_priority(world, vm);
    if (world->vms[vm].host != world->vms[other].host && world->vms[vm].host != WORLD_NOWHERE &&
        world->vms[other].host != WORLD_NOWHERE)
        add_rule(world, vm, other, true);
}

// A host is left out of `--hosts`, or lacks the VM's bridge.
static void ban_host(struct world *world, int vm, int home)
{
    CLEANUP_PATHS struct paths allowed = {.count = 0};
    int banned = (int)world_below(world, (unsigned)world->host_count);
    TEXT(name, 2 * WORLD_NAME_BYTES);
    if (banned == home)
        return;
    world->vms[vm].banned_hosts = 1U << banned;
    for (int host = 0; host < world->host_count; host++) {
        if (host != banned)
            paths_add(&allowed, world->hosts[host].name);
    }
    text_add(&name, RESOURCE_LACKS "%s", world->vms[vm].id);
    if (world_below(world, 2) == 0)
        resources_set_hosts(&world->cib, resource_of(world, vm), &allowed);
    else
        cib_set(&world->cib, cib_find_node(&world->cib, world->hosts[banned].name), CIB_PARAMETERS,
                name.bytes, "br0: no such bridge");
}

// One that admission control refuses stays as a VM that is off.
static void add_vm(struct world *world, int homes[WORLD_VMS], uint64_t used[WORLD_HOSTS],
                   int tolerance)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    int index = world->vm_count++, home = (int)world_below(world, (unsigned)world->host_count);
    struct world_vm *vm = &world->vms[index];
    *vm = (struct world_vm){.demand = 1 + world_below(world, SIZES), .host = WORLD_NOWHERE};
    (void)snprintf(vm->directory, sizeof(vm->directory), VOLUME "/%c%d",
                   'a' + world_below(world, SIZES), index);
    paths_add(&volumes, VOLUME);
    struct xml *resource = resources_add_vm(&world->cib, vm->directory, &volumes);
    text_copy(vm->id, sizeof(vm->id), xml_get(resource, "id"));
    resources_set_number(&world->cib, resource, RESOURCE_DEMAND, vm->demand);
    set_priority(world, index);
    homes[index] = home;
    if (world_below(world, RARELY) == 0)
        ban_host(world, index, home);
    for (int other = 0; other < index; other++) {
        if (world_below(world, 2 * RARELY) == 0)
            add_rule(world, index, other, homes[other] != home);
        if (world_below(world, 4 * RARELY) == 0)
            resources_add_rule(&world->cib, resource, MODEL_AFTER, resource_of(world, other));
    }
    resources_set_running(&world->cib, resource, world->hosts[home].name);
    vm->is_wanted =
        used[home] + vm->demand + world->hosts[home].others <= world->hosts[home].pool &&
        world_tolerance(world, tolerance) == tolerance;
    if (vm->is_wanted)
        used[home] += vm->demand;
    else
        resources_set_off(&world->cib, resource, "user");
}

void world_create(struct world *world, int tolerance)
{
    CLEANUP_PATHS struct paths volumes = {.count = 0};
    uint64_t used[WORLD_HOSTS] = {0}, pool = POOL_MIN + world_below(world, POOL_RANGE);
    bool are_equal = world_below(world, 2) == 0;
    int homes[WORLD_VMS] = {0};
    TEXT(why, WHY_BYTES);
    struct xml *root = xml_parse(
        "<cib admin_epoch='0' epoch='1' num_updates='0' have-quorum='1' dc-uuid='1'><configuration>"
        "<crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>",
        &why);
    CHECK(cib_adopt(&world->cib, root, &why));
    xml_set(root, "validate-with", world->schema);
    world->vm_count = 0;
    world->host_count =
        tolerance + 2 + (int)world_below(world, (unsigned)(WORLD_HOSTS - tolerance - 1));
    for (int host = 0; host < world->host_count; host++)
        add_host(world, host, are_equal ? pool : POOL_MIN + world_below(world, POOL_RANGE));
    paths_add(&volumes, VOLUME);
    resources_enable(&world->cib, &volumes, 0);
    while (world->vm_count < WORLD_VMS)
        add_vm(world, homes, used, tolerance);
    ha_plan_renew(&world->cib);
}

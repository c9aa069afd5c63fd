// SPDX-License-Identifier: Apache-2.0
// A machine that stands still as a whole, as a virtual one does while its host saves, moves or
// forgets it: its clocks stand too, so that it wakes with a lease that looks valid. Corosync
// notices a while later, and meanwhile the node goes on where it was. Fencing by lease does not
// promise to survive that; reservations do.
//
//   since                 until                         unheard until
//   │ nothing of it moves │ acts as if nothing had been │ hears that it is alone, then the others
#include "tests/sim/cluster/ring3.h"
#include "tests/sim/lib/disk.h"

bool ring3_machine_is_still(const struct ring3_machine *machine)
{
    return machine->still_until_ns > machine->ring3->world->now_ns;
}

bool ring3_machine_is_unheard(const struct ring3_machine *machine)
{
    return machine->unheard_until_ns > machine->ring3->world->now_ns;
}

static void stop_clock(struct world_node *node, uint64_t for_ns)
{
    node->clock_base_ns -= for_ns * node->clock_rate / 1000;
    world_node_set_rate(node, node->clock_rate); // its timers come when due
}

static void clocks_go_on(struct ring3_machine *machine)
{
    struct ring3_life *life;
    uint64_t for_ns = machine->ring3->world->now_ns - machine->still_since_ns;
    ring3_trace(machine->ring3, "n%u wakes", machine->node_id);
    machine->still_until_ns = 0;
    machine->woke_ns = machine->ring3->world->now_ns;
    machine->clock_base_ns -= for_ns * machine->clock_rate / 1000;
    LIST_FOREACH (life, &machine->ring3->lives, link) {
        if (life->machine == machine)
            stop_clock(&life->world_node, for_ns);
    }
}

// Armed before anything of the machine was put off to the same moment, so it comes first.
static void awakes(struct world_event *event)
{
    clocks_go_on(
        (struct ring3_machine *)(void *)((char *)event - offsetof(struct ring3_machine, awake)));
}

static void is_heard(struct ring3_machine *machine)
{
    machine->unheard_until_ns = 0;
    if (machine->life != NULL)
        ring3_totem_pause(machine->life, ring3_life_is_paused(machine->life));
    ring3_network_reform_in(machine->ring3, 1 * RING3_MS);
}

static void heard(struct world_event *event)
{
    is_heard(
        (struct ring3_machine *)(void *)((char *)event - offsetof(struct ring3_machine, heard)));
}

bool ring3_machine_stand_still(struct ring3_machine *machine, uint64_t until_ns)
{
    struct ring3 *ring3 = machine->ring3;
    if (!ring3->has_reservations || !machine->is_up || machine->life == NULL ||
        ring3_machine_is_unheard(machine) || ring3_life_is_paused(machine->life))
        return false;
    ring3_trace(ring3, "n%u stands still", machine->node_id);
    machine->awake.fire = awakes;
    machine->heard.fire = heard;
    machine->still_since_ns = ring3->world->now_ns;
    machine->still_until_ns = until_ns;
    machine->unheard_until_ns = until_ns + ring3_between(ring3, 200 * RING3_MS, 1500 * RING3_MS);
    world_event_arm(ring3->world, &machine->awake, until_ns);
    world_event_arm(ring3->world, &machine->heard, machine->unheard_until_ns);
    ring3_life_pause(machine->life, until_ns);
    ring3_transport_network_changed(ring3);
    ring3_network_reform_in(ring3, ring3_between(ring3, 1000 * RING3_MS, 1300 * RING3_MS));
    return true;
}

void ring3_machine_wake(struct ring3_machine *machine)
{
    struct world *world = machine->ring3->world;
    bool was_still = ring3_machine_is_still(machine),
         was_unheard = ring3_machine_is_unheard(machine);
    world_event_disarm(world, &machine->awake);
    world_event_disarm(world, &machine->heard);
    if (was_still) {
        clocks_go_on(machine);
        world_pause_cut_short(world, &machine->still_until_ns);
        if (machine->life != NULL)
            ring3_life_pause(machine->life, 0);
    }
    if (was_unheard)
        is_heard(machine);
}

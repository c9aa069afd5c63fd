// SPDX-License-Identifier: Apache-2.0
// Drills: one fault in a healthy cluster, with nothing else going wrong, so that the outcome is
// certain. Random histories check that nothing unsafe happens; these check that nodes survive what
// they should survive, and that the others stop waiting when they should (rules 56 and 57).
#include <string.h>

#include "tests/sim/membership/membership_world.h"

#define SECOND (1000 * MS)

// Runs for so long. Every node must keep its incarnation and be allowed to write throughout.
static void run_undisturbed(struct sim *sim, const char *drill, uint64_t for_ns)
{
    uint64_t until_ns = sim->world.now_ns + for_ns;
    while (!sim->is_failed && sim->world.now_ns < until_ns && world_step(&sim->world)) {
        for (uint32_t i = 0; i < sim->node_count; i++) {
            const struct sim_life *life = sim->nodes[i].life;
            if (life == NULL || life->has_ended)
                sim_fail(sim, "%s: n%u was expelled", drill, i + 1);
            else if (!life_may_write(life))
                sim_fail(sim, "%s: the I/O of n%u stopped", drill, i + 1);
        }
    }
}

// In half of the calls the ring delivers nothing for longer than the timeout of a round, as it does
// while the host that has the token gets no CPU.
static void maybe_stall_ring(struct sim *sim, const char *drill)
{
    if (sim_one_in(sim, 2))
        return;
    uint64_t for_ns = sim_between(sim, SIM_LEASE_NS, 2 * SIM_LEASE_NS);
    run_undisturbed(sim, drill, sim_between(sim, 0, 60 * MS));
    sim->totem.stalled_until_ns = sim->world.now_ns + for_ns;
    run_undisturbed(sim, drill, for_ns);
}

static void restart_corosync(struct sim *sim, struct sim_node *node)
{
    static const uint32_t together[SIM_NODES_MAX];
    static const char drill[] = "corosync restarts";
    sim_corosync_dies(node);
    totem_reform(&sim->totem, together);
    run_undisturbed(sim, drill, sim_between(sim, 10 * MS, sim->grace_ns * 3 / 4));
    sim_corosync_returns(node);
    totem_reform(&sim->totem, together);
    sim_reconnect(node);
    maybe_stall_ring(sim, drill);
    run_undisturbed(sim, drill, 10 * SECOND);
    check_all_run(sim);
}

// Lock links report the outage before corosync notices it, and reconnect after corosync has.
static void reboot_switch(struct sim *sim, const struct sim_node *first)
{
    static const char drill[] = "the switch reboots";
    uint32_t component[SIM_NODES_MAX] = {0};
    for (uint32_t a = 0; a < sim->node_count; a++) {
        component[a] = a;
        for (uint32_t b = 0; b < sim->node_count; b++)
            sim->link_down_ns[a][b] = sim->world.now_ns - 2 * SECOND;
    }
    run_undisturbed(sim, drill, 3 * SECOND);
    totem_reform(&sim->totem, component);
    // Two nodes stay quorate, so their grace period is already running.
    run_undisturbed(sim, drill, sim_between(sim, 0, sim->totem.is_two_node ? SECOND : 20 * SECOND));
    for (uint32_t i = 1; i < sim->node_count; i++) {
        run_undisturbed(sim, drill, sim_between(sim, 0, sim->grace_ns / sim->node_count));
        component[(first->node_id - 1 + i) % sim->node_count] = first->node_id - 1;
        totem_reform(&sim->totem, component);
    }
    run_undisturbed(sim, drill, sim_between(sim, 0, 2 * SECOND));
    memset(sim->link_down_ns, 0, sizeof(sim->link_down_ns));
    run_undisturbed(sim, drill, 10 * SECOND);
    check_all_run(sim);
}

static void expect_dead_within(struct sim *sim, const struct sim_node *victim, uint64_t bound_ns,
                               const char *drill)
{
    const struct sim_life *witness = sim->nodes[victim->node_id % sim->node_count].life;
    uint64_t epoch = witness->last_epoch;
    sim_run_until(sim, sim->world.now_ns + bound_ns);
    if (witness->last_epoch == epoch)
        sim_fail(sim, "%s: n%u is still a member after %llu ms", drill, victim->node_id,
                 (unsigned long long)(bound_ns / MS));
}

static void cut_power(struct sim *sim, struct sim_node *node)
{
    static const uint32_t together[SIM_NODES_MAX];
    sim_power_off(node);
    totem_reform(&sim->totem, together);
    expect_dead_within(sim, node, sim->grace_ns / 2, "a host loses power");
}

// Of two nodes the lower one must win, so the higher one is cut off.
static void cut_cable(struct sim *sim, struct sim_node *node)
{
    if (sim->totem.is_two_node)
        node = &sim->nodes[1];
    sim_isolate(node);
    run_undisturbed(sim, "a cable is cut", sim->grace_ns * 3 / 4);
    expect_dead_within(sim, node, sim->grace_ns / 2, "a cable is cut");
}

void sim_drill(struct sim *sim)
{
    struct sim_node *node = &sim->nodes[sim_below(sim, sim->node_count)];
    sim->is_healing = true; // no other fault
    sim_run_until(sim, 15 * SECOND);
    if (!check_all_settled(sim)) {
        sim->is_healing = false; // a node has another LUN
        return;
    }
    switch (sim_below(sim, 4)) {
    case 0:
        restart_corosync(sim, node);
        break;
    case 1:
        reboot_switch(sim, node);
        break;
    case 2:
        cut_power(sim, node);
        break;
    default:
        cut_cable(sim, node);
        break;
    }
    sim->is_healing = false;
}

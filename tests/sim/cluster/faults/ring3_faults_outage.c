// SPDX-License-Identifier: Apache-2.0
// Outages of the LUN that last far longer than a lease (rules 47 and 49). I/O either fails or is
// held. In a history that has no other faults they are also checked:
//
//   outage   on one node for less than the grace period, or on all nodes for any time, with paths
//            that return within half of it: no node may end, and no operation may fail
//            (also while corosync restarts on the node whose path returns last)
//   cutoff   on one node for several grace periods: it may not block another node for longer
#include <sys/param.h>

#include "fs/cluster/cluster_state.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_waits.h"
#include "tests/sim/cluster/faults/ring3_faults.h"

enum { STEP_MS = 200, ALL_OPERATIONS = 1u << BLOCK_READ | 1u << BLOCK_WRITE | 1u << BLOCK_FLUSH };

bool ring3_has_only_outages(const struct ring3 *ring3)
{
    const uint64_t one = 1;
    // A history in which a LUN leaves kills nodes by itself.
    return !ring3_has_moves(ring3) &&
           (ring3->options.faults & ~(one << RING3_FAULT_outage | one << RING3_FAULT_cutoff)) == 0;
}

void ring3_outages_plan(struct ring3 *ring3)
{
    bool is_checked = ring3_has_only_outages(ring3);
    uint64_t seed = ring3->options.seed;
    ring3->retries_io = is_checked || seed % 3 == 0;
    ring3->stall_timeout_ns = is_checked ? 0 : (1 + seed % 4) * ring3->lease_ns;
    ring3->stall_grace_ns = (is_checked ? 4 : 1 + seed / 4 % 2) * ring3->lease_ns;
}

// --- checks --------------------------------------------------------------------------------------

void ring3_outages_check_death(struct ring3_life *life, int error)
{
    struct ring3 *ring3 = life->ring3;
    if (ring3_has_only_outages(ring3) && !life->machine->was_cut_off && !ring3->is_unmounting &&
        !ring3->is_drilling)
        ring3_fail(ring3, "life %u did not outlive an outage of the LUN (error %d)", life->number,
                   error);
}

static void note_waiter(void *context, const struct lock_wait *wait)
{
    uint64_t *since_ns = context;
    if (wait->coroutine != NULL)
        *since_ns = MIN(*since_ns, wait->mark->since_ns);
}

// Of an operation or a request on another node. A wait that was given up does not count (rule 142).
static uint64_t longest_wait_ns(const struct ring3_machine *stalled)
{
    const struct ring3 *ring3 = stalled->ring3;
    uint64_t longest_ns = 0;
    for (unsigned i = 0; i < ring3->machine_count; i++) {
        const struct ring3_life *life = ring3->machines[i].life;
        if (&ring3->machines[i] == stalled || life == NULL || life->volume == NULL ||
            life->volume->locks == NULL)
            continue;
        uint64_t now_ns = environment_boot_ns(life->volume->environment);
        uint64_t since_ns = MIN(now_ns, lock_table_oldest_request_ns(life->volume->locks));
        lock_table_visit_waits(life->volume->locks, note_waiter, &since_ns);
        longest_ns = MAX(longest_ns, now_ns - since_ns);
    }
    return longest_ns;
}

static void check_blocking(struct ring3_machine *machine)
{
    struct ring3 *ring3 = machine->ring3;
    const struct ring3_life *life = machine->life;
    uint64_t now_ns = ring3->world->now_ns;
    if (life == NULL || !life->is_mounted || !lock_table_blocks_others(life->volume->locks)) {
        machine->unblocked_ns = now_ns;
        return;
    }
    uint64_t allowed_ns = ring3->stall_grace_ns + 2 * ring3->lease_ns + 3000 * RING3_MS;
    if (ring3_has_only_outages(ring3) && machine->was_cut_off &&
        now_ns > machine->unblocked_ns + allowed_ns && longest_wait_ns(machine) > allowed_ns)
        ring3_fail(ring3, "life %u has no LUN and blocks other nodes past the grace period",
                   life->number);
}

// --- faults --------------------------------------------------------------------------------------

// `value`: when the outage ends. `count`: whether I/O is held instead of failing.
static void continue_outage(struct sequel *sequel)
{
    struct ring3_machine *machine = sequel->machine;
    uint64_t now_ns = sequel->ring3->world->now_ns;
    if (now_ns >= sequel->value) {
        ring3_trace(sequel->ring3, "n%u: the outage is over", machine->node_id);
        if (sequel->count == 0)
            ring3_machine_set_path(machine, &(struct ring3_path){0});
        return;
    }
    if (sequel->count == 0)
        ring3_machine_set_path(machine,
                               &(struct ring3_path){.failing = ALL_OPERATIONS, .error_one_in = 1});
    else if (machine->life != NULL)
        ring3_life_stall(machine->life, now_ns + 2 * STEP_MS * RING3_MS);
    if (machine->was_cut_off && sequel->ring3->outage_is_cutoff)
        check_blocking(machine);
    sequel->again_in_ns = STEP_MS * RING3_MS;
}

static void plan_outage(struct ring3_machine *machine, uint64_t in_ns, uint64_t end_in_ns,
                        bool is_held)
{
    struct ring3 *ring3 = machine->ring3;
    uint64_t until_ns = ring3->world->now_ns + end_in_ns;
    struct sequel *sequel = ring3_later(ring3, machine, continue_outage, in_ns);
    sequel->value = until_ns;
    sequel->count = is_held;
    machine->unblocked_ns = ring3->world->now_ns;
    // Whoever was cut off has time to come back before the next one.
    uint64_t quiet_ns =
        until_ns + (ring3->outage_is_cutoff ? ring3->result.promised_ns : ring3->lease_ns);
    if (quiet_ns > ring3->outage_until_ns)
        ring3->outage_until_ns = quiet_ns;
}

static bool may_begin(const struct ring3 *ring3)
{
    for (unsigned i = 0; i < ring3->machine_count; i++) {
        const struct ring3_machine *machine = &ring3->machines[i];
        bool is_mounted = machine->life != NULL && machine->life->is_mounted;
        if (machine->path.error_one_in != 0 || machine->path.slow_ns_max != 0 ||
            (!is_mounted && ring3_has_only_outages(ring3)))
            return false;
    }
    return ring3->world->now_ns >= ring3->outage_until_ns;
}

static void set_corosync(struct sequel *sequel)
{
    ring3_totem_corosync(sequel->machine, sequel->value != 0);
    ring3_network_reform_in(sequel->ring3, 10 * RING3_MS);
}

// The others find `machine` absent from the group and silent on the LUN at once (rule 57).
static void plan_outage_with_restart(struct ring3_machine *machine, bool is_held)
{
    struct ring3 *ring3 = machine->ring3;
    uint64_t common_ns = 3 * ring3->lease_ns, last_ns = common_ns + ring3->lease_ns;
    for (unsigned i = 0; i < ring3->machine_count; i++)
        plan_outage(&ring3->machines[i], 0, &ring3->machines[i] == machine ? last_ns : common_ns,
                    is_held);
    ring3_later(ring3, machine, set_corosync, common_ns)->value = false;
    ring3_later(ring3, machine, set_corosync, last_ns)->value = true;
}

bool ring3_fault_outage(struct ring3 *ring3, struct ring3_machine *machine)
{
    uint64_t grace_ms = ring3->stall_grace_ns / RING3_MS;
    bool is_held = ring3_fault_choose(ring3, 2) == 0;
    if (!may_begin(ring3))
        return false;
    ring3->outage_is_cutoff = false;
    if (ring3_has_only_outages(ring3) && ring3_network_grace_ns(ring3) != 0 &&
        ring3_fault_choose(ring3, 3) == 0) {
        plan_outage_with_restart(machine, is_held);
        return true;
    }
    if (ring3_fault_choose(ring3, 3) == 0) {
        plan_outage(machine, 0, ring3_fault_between(ring3, grace_ms / 4, grace_ms * 2 / 3),
                    is_held);
        return true;
    }
    // One node is the first to lose the LUN and the last to get it back: others ask for its locks.
    uint64_t common_ns = ring3_fault_between(ring3, grace_ms, 3 * grace_ms);
    plan_outage(machine, 0, common_ns + grace_ms / 2 * RING3_MS, is_held);
    for (unsigned i = 0; i < ring3->machine_count; i++) {
        if (&ring3->machines[i] == machine)
            continue;
        uint64_t in_ns = ring3_fault_between(ring3, 0, grace_ms / 3);
        plan_outage(&ring3->machines[i], in_ns,
                    common_ns + ring3_fault_between(ring3, 0, grace_ms / 2), is_held);
    }
    return true;
}

bool ring3_fault_cutoff(struct ring3 *ring3, struct ring3_machine *machine)
{
    uint64_t grace_ms = ring3->stall_grace_ns / RING3_MS;
    if (!may_begin(ring3) || machine->life == NULL)
        return false;
    ring3->outage_is_cutoff = machine->was_cut_off = true;
    plan_outage(machine, 0, ring3_fault_between(ring3, 2 * grace_ms, 4 * grace_ms),
                ring3_fault_choose(ring3, 2) == 0);
    return true;
}

// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/cluster/ring3_costs.h"

#include "fs/cluster/cluster_state.h"
#include "fs/operations/operation.h"
#include "tests/sim/cluster/ring3.h"
#include "tests/sim/lib/disk.h"

#define SECOND_NS (1000 * RING3_MS)

enum { OPERATIONS = 320, HAND_OFFS = 128, SETTLE_S = 30, IDLE_S = 20, PATIENCE_S = 120 };

// The bounds of rule 72.
enum {
    IDLE_REQUESTS_PER_NODE_S_MAX = 26,
    HAND_OFF_MESSAGES_MAX = 12,
    MOUNT_MESSAGES_PER_NODE_PAIR_MAX = 8, // membership, when all nodes mount at once
    JOIN_MESSAGES_PER_NODE_MAX = 12,      // membership, when one does
    JOIN_REQUESTS_PER_NODE_MAX = 120,
    JOIN_REQUESTS_FIXED_MAX = 1500,
};

void ring3_costs_plan(struct ring3 *ring3)
{
    if (!ring3->options.has_costs)
        return;
    ring3->lease_ns = 5 * SECOND_NS;
    ring3->late_ns_max = 950 * RING3_MS;
    ring3->io_max_ns = SECOND_NS;
    ring3->has_fence_command = ring3->has_reservations = false;
    ring3->operations_left = ring3->options.operation_count = OPERATIONS;
}

void ring3_costs_note_frame(struct ring3 *ring3, const uint8_t *bytes, uint64_t length)
{
    struct frame_header header;
    if (ring3->options.has_costs && message_frame_verify(bytes, length, &header) == 0)
        ring3->costs.lock_messages += header.message_count;
}

struct ring3_traffic ring3_costs_so_far(const struct ring3 *ring3)
{
    struct sim_disk_counts disk = sim_disk_counts_get(ring3->disk);
    return (struct ring3_traffic){
        .lock_messages = ring3->costs.lock_messages,
        .membership_messages = ring3->costs.membership_messages,
        .lun_requests = disk.read_count + disk.write_count + disk.flush_count,
        .ns = ring3->world->now_ns,
    };
}

static bool never(struct ring3 *ring3)
{
    (void)ring3;
    return false;
}

// The first `count` nodes are mounted, have only each other as members and no node to recover.
static bool has_members(const struct ring3 *ring3, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        const struct ring3_life *life = ring3->machines[i].life;
        if (life == NULL || !life->is_mounted || ring3_life_phase(life) != RING3_QUIET ||
            membership_view_get(life->cluster->membership)->member_count != count)
            return false;
    }
    return true;
}

static bool last_is_recovered(struct ring3 *ring3)
{
    return has_members(ring3, ring3->machine_count - 1);
}

static bool last_has_joined(struct ring3 *ring3)
{
    return has_members(ring3, ring3->machine_count);
}

// The traffic until `holds`, or for all of the time if that is `never`.
static struct ring3_traffic run(struct ring3 *ring3, unsigned seconds,
                                bool (*holds)(struct ring3 *ring3))
{
    struct ring3_traffic before = ring3_costs_so_far(ring3);
    if (!ring3_run_until(ring3, seconds * SECOND_NS, holds) && holds != never)
        ring3_say_who_waits(ring3, "costs: a step has not finished");
    struct ring3_traffic after = ring3_costs_so_far(ring3);
    return (struct ring3_traffic){
        .lock_messages = after.lock_messages - before.lock_messages,
        .membership_messages = after.membership_messages - before.membership_messages,
        .lun_requests = after.lun_requests - before.lun_requests,
        .ns = after.ns - before.ns,
    };
}

// The nodes change the root directory's time in turn. The first change takes the lock from all
// readers, and is not counted.
static void hand_off(void *argument)
{
    struct ring3 *ring3 = argument;
    uint64_t before = 0;
    for (unsigned i = 0; i <= HAND_OFFS; i++) {
        struct volume *volume = ring3->machines[i % ring3->machine_count].life->volume;
        struct attributes wanted = {.stat.st_mtim.tv_sec = i}, got;
        if (operation_set_attributes(volume, volume->geometry.root_inode, &wanted, SET_MTIME,
                                     &got) != 0)
            ring3_fail(ring3, "costs: cannot change the root directory");
        if (i == 0)
            before = ring3->costs.lock_messages;
    }
    ring3->costs.hand_off_messages = ring3->costs.lock_messages - before;
}

static bool has_handed_off(struct ring3 *ring3)
{
    return ring3->costs.hand_off_messages != 0;
}

static void expect_at_most(struct ring3 *ring3, const char *what, uint64_t count, uint64_t most)
{
    if (count > most)
        ring3_fail(ring3, "costs: %llu %s, and at most %llu are allowed", (unsigned long long)count,
                   what, (unsigned long long)most);
}

static double seconds_of(const struct ring3_traffic *traffic)
{
    return (double)traffic->ns / SECOND_NS;
}

static void print_change(const struct ring3_traffic *traffic)
{
    printf(" %.1f | %llu | %llu |", seconds_of(traffic), (unsigned long long)traffic->lock_messages,
           (unsigned long long)traffic->membership_messages);
}

bool ring3_costs_measure(struct ring3 *ring3)
{
    if (!ring3->options.has_costs)
        return true;
    const struct ring3_costs *costs = &ring3->costs;
    uint64_t nodes = ring3->machine_count;
    coroutine_start(ring3->scheduler, "hand-offs", hand_off, ring3);
    run(ring3, PATIENCE_S, has_handed_off);
    run(ring3, SETTLE_S, never);
    struct ring3_traffic idle = run(ring3, IDLE_S, never);
    ring3_machine_power(&ring3->machines[nodes - 1], false);
    struct ring3_traffic recovery = run(ring3, PATIENCE_S, last_is_recovered);
    ring3_machine_power(&ring3->machines[nodes - 1], true);
    struct ring3_traffic join = run(ring3, PATIENCE_S, last_has_joined);

    printf("| %u | %.1f | %llu | %.1f | %.1f |", ring3->machine_count, seconds_of(&costs->mounted),
           (unsigned long long)costs->mounted.membership_messages,
           (double)costs->hand_off_messages / HAND_OFFS,
           (double)idle.lun_requests / (double)nodes / IDLE_S);
    print_change(&recovery);
    print_change(&join);
    printf(" %llu |\n", (unsigned long long)join.lun_requests);

    expect_at_most(ring3, "lock messages for the hand-offs", costs->hand_off_messages,
                   (uint64_t)HAND_OFFS * HAND_OFF_MESSAGES_MAX);
    expect_at_most(ring3, "idle messages", idle.lock_messages + idle.membership_messages, 0);
    expect_at_most(ring3, "idle LUN requests", idle.lun_requests,
                   nodes * IDLE_S * IDLE_REQUESTS_PER_NODE_S_MAX);
    expect_at_most(ring3, "membership messages for the first mounts",
                   costs->mounted.membership_messages,
                   nodes * nodes * MOUNT_MESSAGES_PER_NODE_PAIR_MAX);
    expect_at_most(ring3, "membership messages for a join", join.membership_messages,
                   nodes * JOIN_MESSAGES_PER_NODE_MAX);
    expect_at_most(ring3, "LUN requests during a join", join.lun_requests,
                   JOIN_REQUESTS_FIXED_MAX + nodes * JOIN_REQUESTS_PER_NODE_MAX);
    return !ring3->result.is_failed;
}

// SPDX-License-Identifier: Apache-2.0
// The end of a history: all is well, every node unmounts, and what they leave is clean.
//
// They go at once, or, in every other history, one after another: then the last one knows that it
// is the last, and gives the claim back (rule 15), so that nobody waits to find the volume idle.
#include <string.h>

#include "base/error.h"
#include "fs/cluster/cluster_state.h"
#include "fs/cluster/fencing/claim.h"
#include "tests/sim/cluster/ring3.h"
#include "tests/sim/lib/disk.h"
#include "tests/sim/node/ring2_fsck.h"

static bool go_one_by_one(const struct ring3 *ring3)
{
    return ring3->options.seed / 4 % 2 == 1; // size and quotas change with the lower digits
}

// And those who stay have heard of it, and have nobody to recover.
static bool leavers_are_over(struct ring3 *ring3)
{
    const struct ring3_life *life;
    uint32_t staying = 0;
    LIST_FOREACH (life, &ring3->lives, link) {
        if (life->leaves_in_peace && !life->is_over)
            return false;
        staying += !life->is_over;
    }
    LIST_FOREACH (life, &ring3->lives, link) {
        if (life->is_over)
            continue;
        const struct membership_view *view = membership_view_get(life->cluster->membership);
        if (view->member_count > staying || view->dead_count > 0)
            return false;
    }
    return true;
}

static bool all_are_over(struct ring3 *ring3)
{
    const struct ring3_life *life;
    LIST_FOREACH (life, &ring3->lives, link) {
        if (!life->is_over)
            return false;
    }
    return true;
}

bool ring3_unmount_all(struct ring3 *ring3, uint64_t bound_ns)
{
    uint64_t began_ns = ring3->world->now_ns;
    bool are_over = true;
    ring3->is_unmounting = true;
    for (unsigned i = 0; i < ring3->machine_count && are_over; i++) {
        ring3->machines[i].life->leaves_in_peace = true;
        ring3_life_leave(ring3->machines[i].life);
        if (go_one_by_one(ring3)) {
            began_ns = ring3->world->now_ns;
            are_over = ring3_run_until(ring3, bound_ns, leavers_are_over);
        }
    }
    are_over = are_over && ring3_run_until(ring3, bound_ns, all_are_over);
    ring3->result.waits_ns[RING3_WAIT_umount] = ring3->world->now_ns - began_ns;
    if (!are_over) {
        ring3_say_who_waits(ring3, "all is well and a node does not end");
        return false;
    }
    const struct ring3_life *life;
    LIST_FOREACH (life, &ring3->lives, link) {
        if (!life->has_left && life->leaves_in_peace)
            ring3_fail(ring3, "life %u did not leave cleanly: %s", life->number, life->first_error);
    }
    return !ring3->result.is_failed;
}

// --- what they leave -----------------------------------------------------------------------------

struct claim_look {
    struct claim_config config;
    int result;
};

static void look_at_claim(void *argument)
{
    struct claim_look *look = argument;
    look->result = claim_is_cleanly_left(&look->config);
}

static void check_claim(struct ring3 *ring3)
{
    struct world_node node;
    world_node_init(&node, ring3->world);
    struct claim_look look = {
        .config =
            {
                .device = sim_disk_attach(ring3->disk, "claim"),
                .scheduler = ring3->scheduler,
                .geometry = &LIST_FIRST(&ring3->lives)->geometry,
                .clock = claim_clock_environment(&node.environment),
                .purpose = CLAIM_FSCK,
            },
    };
    ring2_run(ring3->world, look_at_claim, &look);
    block_device_close(look.config.device);
    world_node_stop(&node);
    if (look.result != 1)
        ring3_fail(ring3, "all have left, one after another, and the volume is not idle: %s",
                   error_text(look.result));
}

void ring3_check_volume(struct ring3 *ring3)
{
    char output[RING3_FAILURE_BYTES - 60];
    if (go_one_by_one(ring3))
        check_claim(ring3);
    int exit_code = ring2_fsck_run(ring3->world, ring3->disk, output, sizeof(output));
    if (exit_code != 0 || strstr(output, "DAMAGE_MET") != NULL) // nobody has damaged anything
        ring3_fail(ring3, "fsck exits %d: %s", exit_code, output);
}

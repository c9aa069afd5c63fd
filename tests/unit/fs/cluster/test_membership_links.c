// SPDX-License-Identifier: Apache-2.0
// The leader's verdict when many lock links of a full cluster are down at once (rules 20 and 72).
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/cluster/membership/membership_machine.h"

#define SECOND_NS ((uint64_t)1000000000)

enum { NODES = MEMBERSHIP_NODES_MAX };

static struct membership *leader_new(void)
{
    struct membership_config config = {.self = {.node_id = 1, .pid = 1}, .version_max = 2};
    struct membership *leader = membership_new(&config);
    leader->has_state = true;
    leader->round.phase = ROUND_COMPLETE;
    leader->state->view.version = 2;
    leader->state->view.member_count = NODES;
    for (uint32_t id = 1; id <= NODES; id++)
        leader->state->view.members[id - 1] =
            (struct membership_member){.node_id = id, .pid = 1, .incarnation = id, .slot = id - 1};
    return leader;
}

static void report_down(struct membership *leader, uint32_t node_id, uint32_t peer_id)
{
    static struct membership_message message = {.type = MEMBERSHIP_MESSAGE_LINK};
    message.link.peer_node_id = peer_id;
    message.link.peer_incarnation = peer_id;
    message.link.is_down = true;
    membership_facts_deliver(leader, (struct membership_process){node_id, 1}, &message);
}

// The last nodes reach each other but none of the rest. They report first.
static void expect_expelled(uint32_t cut_off_count)
{
    struct membership *leader = leader_new();
    uint32_t last_healthy = NODES - cut_off_count;
    for (uint32_t id = NODES; id >= 1; id--) {
        for (uint32_t peer = 1; peer <= NODES; peer++) {
            if ((id > last_healthy) != (peer > last_healthy))
                report_down(leader, id, peer);
        }
    }
    leader->now_ns += 5 * SECOND_NS;
    membership_links_tick(leader);
    assert_int_equal(leader->wish_count, cut_off_count);
    for (uint32_t i = 0; i < leader->wish_count; i++) {
        assert_int_equal(leader->wishes[i].type, MEMBERSHIP_MESSAGE_EXPEL);
        assert_true(leader->wishes[i].node.node_id > last_healthy);
    }
    membership_free(leader);
}

static void test_all_cut_off_nodes_are_expelled(void **state)
{
    (void)state;
    expect_expelled(1);
    expect_expelled(3);
    expect_expelled(NODES / 2 - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_all_cut_off_nodes_are_expelled)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}

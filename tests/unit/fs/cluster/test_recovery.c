// SPDX-License-Identifier: Apache-2.0
// The slot of a node whose journal was replayed: how long whoever replayed it waits until its own
// heartbeat has freed it. All that recovery.c calls stands here.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/block/block_device.h"
#include "base/error.h"
#include "base/text.h"
#include "fs/admin/lun_move.h"
#include "fs/cluster/fencing/heartbeat.h"
#include "fs/cluster/recovery.h"
#include "fs/operations/operation.h"
#include "fs/quota/quota.h"
#include "fs/volume/volume.h"
#include "fs/volume/volume_look.h"
#include "journal/journal.h"
#include "tests/sim/lib/world.h"

enum { STEPS_MAX = 1000 }; // of waiting

static struct waiter {
    struct world world;
    struct world_node node;
    struct log log;
    struct block_device device;
    struct volume volume;
    struct heartbeat_status heartbeat;
    unsigned asked_count; // slots to be freed
    int result;
    bool is_done;
} w;

// --- what recovery.c calls -------------------------------------------------------------------

void volume_journal_config(struct volume *volume, uint32_t slot, struct journal_config *config)
{
    (void)volume;
    *config = (struct journal_config){.slot = slot};
}

int journal_replay(const struct journal_config *configs, size_t count,
                   struct journal_replay_report *report)
{
    (void)configs, (void)count, (void)report;
    return 0;
}

int lun_move_agree(struct volume *volume)
{
    (void)volume;
    return 0;
}

void heartbeat_free_slot(struct heartbeat *heartbeat, uint32_t slot, uint64_t incarnation)
{
    (void)heartbeat, (void)slot, (void)incarnation;
    w.asked_count++;
}

void heartbeat_status_get(struct heartbeat *heartbeat, struct heartbeat_status *status)
{
    (void)heartbeat;
    *status = w.heartbeat;
}

int heartbeat_end_error(enum heartbeat_end end)
{
    return end == HEARTBEAT_ALIVE ? 0 : -ERROR_LEASE_POISONED;
}

void volume_look(struct volume *volume)
{
    (void)volume;
}

int operation_process_orphans(struct volume *volume, uint32_t slot)
{
    (void)volume, (void)slot;
    return 0;
}

int quota_settle_slot(struct quota *quota, uint32_t slot)
{
    (void)quota, (void)slot;
    return 0;
}

// --- the tests -------------------------------------------------------------------------------

static int setup(void **state)
{
    (void)state;
    w = (struct waiter){.heartbeat = {.state_durable = HEARTBEAT_RUNNING, .frees_pending = true}};
    world_init(&w.world, 1, scheduler_new());
    world_node_init(&w.node, &w.world);
    log_init_null(&w.log);
    text_copy(w.device.name, sizeof(w.device.name), "a LUN");
    static const struct block_device_operations none;
    w.device.operations = &none;
    w.volume.environment = &w.node.environment;
    w.volume.device = w.volume.recovery_device = &w.device;
    w.volume.log = &w.log;
    return 0;
}

static void recover(void *argument)
{
    const struct recovery_victim victim = {.slot = 1, .incarnation = 7};
    (void)argument;
    w.result = recovery_replay_and_free(&w.volume, NULL, &victim, 1);
    w.is_done = true;
}

static void go_on(void)
{
    for (unsigned i = 0; i < STEPS_MAX && !w.is_done; i++)
        world_step(&w.world);
}

static void begin(void)
{
    coroutine_start(w.world.scheduler, "recovery", recover, NULL);
    go_on();
    assert_false(w.is_done);
    assert_int_equal(w.asked_count, 1);
}

static void assert_ends(int result)
{
    go_on();
    assert_true(w.is_done);
    assert_int_equal(w.result, result);
    world_deinit(&w.world);
    scheduler_free(w.world.scheduler);
}

static void test_waits_until_the_slot_is_free(void **state)
{
    (void)state;
    begin();
    w.heartbeat.frees_pending = false;
    assert_ends(0);
}

static void test_an_end_of_the_heartbeat_ends_the_wait(void **state)
{
    (void)state;
    begin();
    w.heartbeat.end = HEARTBEAT_END_POISONED;
    assert_ends(-ERROR_LEASE_POISONED);
}

static void test_who_has_stopped_frees_nothing_any_more(void **state)
{
    (void)state;
    begin();
    w.heartbeat.state_durable = HEARTBEAT_STOPPED;
    assert_ends(-ERROR_LEASE_LOST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_waits_until_the_slot_is_free, setup),
        cmocka_unit_test_setup(test_an_end_of_the_heartbeat_ends_the_wait, setup),
        cmocka_unit_test_setup(test_who_has_stopped_frees_nothing_any_more, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

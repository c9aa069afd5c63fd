// SPDX-License-Identifier: Apache-2.0
// Background work gives way (rule 134) and is never forgotten (rule 135), on three simulated nodes.
// How long it keeps others waiting is counted in requests to the LUN.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "fs/files/inode_table.h"
#include "fs/files/live_inode.h"
#include "fs/locks/freeze.h"
#include "fs/operations/operation.h"
#include "fs/query/space_estimate.h"
#include "fs/query/space_query.h"
#include "tests/sim/mutation/unit_hunt.h"
#include "tests/sim/node/handoff_world.h"
#include "tests/sim/node/ring2_fsck.h"

enum { A, B, C };
enum { DISK, SECOND_DISK, SNAPSHOT, SMALL, FILLER };
enum { EXTENTS = 20000, SHARED_EXTENTS = 6000 };
enum { SLACK_BLOCKS = 64 }; // inodes, and the nodes of the groups' trees

#define SECOND_NS (1000 * HANDOFF_MS)

struct trial {
    bool is_restart;
    struct handoff_world *w;
    unsigned node;               // that disturbs the work
    uint64_t empty_free_count;   // of the volume
    uint64_t requests;           // while the other party waited
    uint64_t midway, in_the_end; // blocks in use
    struct space_freeing freeing;
    bool is_done;
};

static struct volume *volume_of(const struct trial *t, unsigned node)
{
    return t->w->nodes[node].volume;
}

static uint64_t request_count(const struct trial *t)
{
    struct sim_disk_counts counts = sim_disk_counts_get(t->w->disk);
    return counts.read_count + counts.write_count;
}

static uint64_t free_count(struct volume *volume)
{
    struct statvfs space;
    CHECK(operation_statfs(volume, &space) == 0);
    return space.f_bfree;
}

static uint64_t used_count(const struct trial *t, unsigned node)
{
    uint64_t count =
        free_count(volume_of(t, node)); // which is less for a group that is not used yet
    return t->empty_free_count > count ? t->empty_free_count - count : 0;
}

static void set_size(const struct trial *t, unsigned node, unsigned name, uint64_t block_count)
{
    struct attributes wanted = {.stat.st_size = (off_t)(block_count * BLOCK_BYTES)}, out;
    CHECK(operation_set_attributes(volume_of(t, node), handoff_stat(t->w, node, name), &wanted,
                                   SET_SIZE, &out) == 0);
}

// On C, so that A has to read its map. Every second block is a hole.
static void make_disk(struct trial *t, unsigned name, uint64_t extent_count, bool is_written)
{
    struct volume *volume = volume_of(t, C);
    struct open_file *file = handoff_create(t->w, C, name);
    void *data = block_buffer_new(BLOCK_BYTES);
    set_size(t, C, name, 2 * extent_count);
    for (uint64_t i = extent_count; i-- > 0;) {
        uint64_t offset = 2 * i * BLOCK_BYTES;
        CHECK(operation_allocate(volume, file, 0, offset, BLOCK_BYTES) == 0);
        CHECK(!is_written || operation_write(volume, file, offset, data, BLOCK_BYTES) > 0);
    }
    free(data);
    handoff_close(t->w, C, file);
    CHECK(operation_sync_volume(volume) == 0);
}

static void take_snapshot(struct trial *t, unsigned node, unsigned name)
{
    struct open_file *file = handoff_create(t->w, node, name);
    volume_of(t, node)->options.shares_small_maps = true;
    CHECK(operation_clone(volume_of(t, node), handoff_stat(t->w, node, DISK), file) == 0);
    handoff_close(t->w, node, file);
}

// Afterwards no node has anything left to write.
static void freeze_and_thaw(struct trial *t, unsigned node)
{
    struct freeze *freeze = volume_of(t, node)->freeze;
    uint64_t before = request_count(t);
    CHECK(freeze_hold(freeze) == 0);
    t->requests = request_count(t) - before;
    handoff_sleep(t->w, 40 * SECOND_NS); // until A has the counts of all groups
    t->midway = used_count(t, A);
    freeze_let_go(freeze);
    handoff_sleep(t->w, 100 * HANDOFF_MS);
}

// The work on A has read a part of the map by then.
static void await_reads(struct trial *t, uint64_t count)
{
    uint64_t before = handoff_costs_now(t->w).reads;
    while (handoff_costs_now(t->w).reads < before + count)
        handoff_sleep(t->w, HANDOFF_MS);
}

static void await_the_end(void *argument)
{
    struct trial *t = argument;
    handoff_sleep(t->w, 70 * SECOND_NS);
    t->in_the_end = used_count(t, A);
    CHECK(ring2_count_orphans(&t->w->nodes[A]) == 0);
}

static void note_empty(void *argument)
{
    struct trial *t = argument;
    t->empty_free_count = free_count(volume_of(t, A));
}

static void begin(struct trial *t, void (*body)(void *argument))
{
    t->w = handoff_world_new(1, HANDOFF_MS, true);
    ring2_run(&t->w->world, note_empty, t);
    ring2_run(&t->w->world, body, t);
}

// All files are empty or deleted by now.
static void end(struct trial *t)
{
    ring2_run(&t->w->world, await_the_end, t);
    print_message("%llu requests; %llu blocks in use midway, %llu in the end\n",
                  (unsigned long long)t->requests, (unsigned long long)t->midway,
                  (unsigned long long)t->in_the_end);
    assert_int_equal(t->w->nodes[A].orphan_count, 0);
    assert_true(handoff_world_free(t->w));
    assert_in_range(t->in_the_end, 0, SLACK_BLOCKS);
}

// --- a freeze ------------------------------------------------------------------------------------

static void freeze_in_a_deletion(void *argument)
{
    struct trial *t = argument;
    make_disk(t, DISK, EXTENTS, false);
    freeze_and_thaw(t, C);
    handoff_unlink(t->w, A, DISK);
    await_reads(t, 12);
    freeze_and_thaw(t, t->node);
}

static void freeze_in_a_deletion_of_a_map_tree(void *argument)
{
    struct trial *t = argument;
    make_disk(t, DISK, EXTENTS, false);
    take_snapshot(t, C, SNAPSHOT);
    handoff_unlink(t->w, C, SNAPSHOT);
    operation_reclaim(volume_of(t, C));
    freeze_and_thaw(t, C);
    handoff_unlink(t->w, A, DISK);
    await_reads(t, 12);
    freeze_and_thaw(t, t->node);
}

static void truncate_disk(void *argument)
{
    set_size(argument, A, DISK, 0);
}

static void freeze_in_a_truncation(void *argument)
{
    struct trial *t = argument;
    make_disk(t, DISK, EXTENTS, false);
    freeze_and_thaw(t, C);
    coroutine_start(t->w->world.scheduler, "truncate", truncate_disk, t);
    await_reads(t, 12);
    freeze_and_thaw(t, t->node);
}

static void try_freezes(void (*body)(void *argument))
{
    for (unsigned node = A; node <= B; node++) {
        struct trial t = {.node = node};
        begin(&t, body);
        end(&t);
        assert_in_range(t.requests, 1, 60);
        assert_in_range(t.midway, EXTENTS / 2, 2 * EXTENTS);
    }
}

static void test_deletion_gives_way_to_a_freeze(void **state)
{
    (void)state;
    try_freezes(freeze_in_a_deletion);
    try_freezes(freeze_in_a_deletion_of_a_map_tree);
}

static void test_truncation_gives_way_to_a_freeze(void **state)
{
    (void)state;
    try_freezes(freeze_in_a_truncation);
}

// --- a writer, and other deletions ---------------------------------------------------------------

static void fill_volume(struct trial *t)
{
    struct open_file *file = handoff_create(t->w, A, FILLER);
    uint64_t offset = 0;
    for (uint64_t length = 16 << 20; length >= BLOCK_BYTES; length /= 16) {
        while (operation_allocate(volume_of(t, A), file, 0, offset, length) == 0)
            offset += length;
    }
    handoff_close(t->w, A, file);
}

static void write_in_a_deletion(void *argument)
{
    struct trial *t = argument;
    struct volume *volume = volume_of(t, A);
    struct open_file *file = handoff_create(t->w, A, SMALL);
    make_disk(t, DISK, EXTENTS, false);
    fill_volume(t);
    CHECK(operation_allocate(volume, file, 0, 0, 1 << 16) == -ENOSPC);
    uint64_t before = request_count(t), full = used_count(t, A);
    handoff_unlink(t->w, A, DISK);
    struct reclaim reclaim = operation_reclaim_begin(volume);
    while (!(t->is_done = operation_allocate(volume, file, 0, 0, 1 << 16) == 0) &&
           operation_reclaim_some(volume, &reclaim))
        continue;
    t->requests = request_count(t) - before;
    t->midway = used_count(t, A) + EXTENTS - full;
    // One that cannot fit fails, but not before all is freed.
    reclaim = operation_reclaim_begin(volume);
    while (operation_allocate(volume, file, 0, 0, 1 << 30) == -ENOSPC &&
           operation_reclaim_some(volume, &reclaim))
        continue;
    t->is_done &= !operation_reclaim(volume);
    handoff_close(t->w, A, file);
    handoff_unlink(t->w, A, SMALL);
    handoff_unlink(t->w, A, FILLER);
}

static void test_writer_waits_only_for_the_space_that_it_needs(void **state)
{
    (void)state;
    struct trial t = {0};
    begin(&t, write_in_a_deletion);
    end(&t);
    assert_true(t.is_done);
    assert_in_range(t.midway, EXTENTS / 2, 2 * EXTENTS);
}

static void delete_behind_large_files(void *argument)
{
    struct trial *t = argument;
    struct volume *volume = volume_of(t, A);
    make_disk(t, DISK, EXTENTS, false);
    make_disk(t, SECOND_DISK, EXTENTS, false);
    make_disk(t, SMALL, 1, false);
    struct attributes large[2];
    for (unsigned name = DISK; name <= SECOND_DISK; name++) {
        CHECK(operation_get_attributes(volume, handoff_stat(t->w, A, name), &large[name]) == 0);
        handoff_unlink(t->w, A, name);
        await_reads(t, 10);
    }
    uint64_t before = request_count(t), freed = operation_reclaim_begin(volume).freed_count;
    handoff_unlink(t->w, A, SMALL);
    while (operation_reclaim_begin(volume).freed_count == freed)
        handoff_sleep(t->w, HANDOFF_MS);
    t->requests = request_count(t) - before;
    t->midway = used_count(t, A);
    t->is_done = true;
    for (unsigned name = DISK; name <= SECOND_DISK; name++)
        t->is_done &=
            live_inode_check_listed(volume, A, large[name].inode, large[name].generation) == 0;
}

static void test_large_deletions_do_not_hold_up_a_small_one(void **state)
{
    (void)state;
    struct trial t = {0};
    begin(&t, delete_behind_large_files);
    end(&t);
    assert_true(t.is_done);
}

// --- an unmount ----------------------------------------------------------------------------------

// B and C then see a view without A, whose work has stopped as at an unmount.
static void leave_in_a_deletion(void *argument)
{
    struct trial *t = argument;
    make_disk(t, DISK, EXTENTS, false);
    handoff_unlink(t->w, A, DISK);
    await_reads(t, 20);
    uint64_t before = request_count(t);
    volume_of(t, A)->is_restarting = t->is_restart;
    inode_table_stop(volume_of(t, A)->inodes);
    t->requests = request_count(t) - before;
    handoff_sleep(t->w, 70 * SECOND_NS);
    t->midway = used_count(t, A);
    volume_of(t, B)->member_slots = volume_of(t, C)->member_slots = 1 << B | 1 << C;
}

static void test_another_node_ends_the_deletion_of_one_that_left(void **state)
{
    (void)state;
    struct trial t = {0};
    begin(&t, leave_in_a_deletion);
    end(&t);
    assert_in_range(t.requests, 0, 40);
    assert_in_range(t.midway, EXTENTS / 2, 2 * EXTENTS);
}

static void test_a_restart_leaves_more_of_a_deletion_than_an_unmount(void **state)
{
    (void)state;
    struct trial unmount = {0}, restart = {.is_restart = true};
    begin(&unmount, leave_in_a_deletion);
    end(&unmount);
    begin(&restart, leave_in_a_deletion);
    end(&restart);
    assert_true(restart.midway > unmount.midway);
}

// --- past blocks ---------------------------------------------------------------------------------

// The snapshot is gone, and all data is past blocks of the disk, which is still open on A.
static struct open_file *discard_disk(struct trial *t)
{
    make_disk(t, DISK, SHARED_EXTENTS, true);
    take_snapshot(t, C, SNAPSHOT);
    handoff_close(t->w, A, handoff_create(t->w, A, SMALL));
    handoff_unlink(t->w, A, SMALL);
    struct open_file *file = handoff_open(t->w, A, DISK, O_RDWR);
    CHECK(operation_allocate(volume_of(t, A), file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0,
                             UINT64_C(2) * SHARED_EXTENTS * BLOCK_BYTES) == 0);
    CHECK(operation_sync_file(volume_of(t, A), file, false) == 0);
    handoff_unlink(t->w, C, SNAPSHOT);
    operation_reclaim(volume_of(t, C));
    return file;
}

static void snapshot_after_a_shutdown(void *argument)
{
    struct trial *t = argument;
    handoff_close(t->w, A, discard_disk(t));
    take_snapshot(t, B, SNAPSHOT);
    handoff_unlink(t->w, B, SNAPSHOT);
    t->midway = used_count(t, A);
}

static void unlink_after_a_shutdown(void *argument)
{
    struct trial *t = argument;
    handoff_close(t->w, A, discard_disk(t));
    inode_table_stop(volume_of(t, B)->inodes);
    handoff_unlink(t->w, B, DISK);
    t->midway = used_count(t, A);
}

static void leave_after_a_shutdown(void *argument)
{
    struct trial *t = argument;
    handoff_close(t->w, A, discard_disk(t));
    inode_table_stop(volume_of(t, A)->inodes);
    t->midway = used_count(t, A);
    volume_of(t, B)->member_slots = volume_of(t, C)->member_slots = 1 << B | 1 << C;
}

static void test_discarded_blocks_come_back(void **state)
{
    (void)state;
    void (*const bodies[])(void *) = {snapshot_after_a_shutdown, unlink_after_a_shutdown,
                                      leave_after_a_shutdown};
    for (size_t i = 0; i < sizeof(bodies) / sizeof(bodies[0]); i++) {
        struct trial t = {0};
        begin(&t, bodies[i]);
        end(&t);
        assert_in_range(t.midway, SHARED_EXTENTS / 2, 2 * SHARED_EXTENTS);
    }
}

struct power_cut {
    struct trial trial; // first
    struct handoff_world copy;
};

static void cut_power_after_a_discard(void *argument)
{
    struct power_cut *cut = argument;
    struct handoff_world *w = cut->trial.w;
    struct open_file *file = discard_disk(&cut->trial);
    CHECK(operation_sync_volume(w->nodes[C].volume) == 0);
    cut->copy.disk = sim_disk_clone(w->disk, &cut->copy.world, &w->world.random);
    handoff_close(w, A, file);
}

static void test_discarded_blocks_come_back_after_a_power_cut(void **state)
{
    (void)state;
    static struct power_cut cut;
    char output[400];
    struct handoff_world *copy = &cut.copy;
    struct scheduler *scheduler = scheduler_new();
    world_init(&copy->world, 1, scheduler);
    begin(&cut.trial, cut_power_after_a_discard);
    end(&cut.trial);
    assert_int_equal(ring2_replay(&copy->world, copy->disk), 0);
    assert_int_equal(ring2_fsck_repair(&copy->world, copy->disk, output, sizeof(output)), 0);
    assert_int_equal(ring2_mount(copy->nodes, 1, &copy->world, copy->disk, false), 0);
    assert_int_equal(copy->nodes[A].orphan_count, 1);
    cut.trial.w = copy;
    ring2_run(&copy->world, await_the_end, &cut.trial);
    assert_in_range(cut.trial.in_the_end, 0, SLACK_BLOCKS);
    assert_int_equal(copy->nodes[A].orphan_count, 0);
    assert_int_equal(ring2_unmount(copy->nodes, 1), 0);
    sim_disk_free(copy->disk);
    world_deinit(&copy->world);
    scheduler_free(scheduler);
}

// --- what is still to be freed (rule 139) --------------------------------------------------------

// A's work has stopped. It counts from its cache, and B from the LUN once that has everything.
static void count_freeing(struct trial *t)
{
    struct space_freeing own = {};
    inode_table_stop(volume_of(t, A)->inodes);
    space_query_count_freeing(volume_of(t, A), 1 << A, &own);
    handoff_sleep(t->w, 70 * SECOND_NS);
    t->midway = used_count(t, A);
    struct handoff_costs before = handoff_costs_now(t->w);
    space_query_count_freeing(volume_of(t, B), UINT64_MAX, &t->freeing);
    struct handoff_costs costs = handoff_costs_since(t->w, before);
    t->requests = costs.reads;
    t->is_done = costs.messages == 0 && !own.is_partial && !t->freeing.is_partial &&
                 own.blocks.block_count == t->freeing.blocks.block_count;
    volume_of(t, B)->member_slots = volume_of(t, C)->member_slots = 1 << B | 1 << C;
}

static void count_in_a_deletion(void *argument)
{
    struct trial *t = argument;
    make_disk(t, DISK, EXTENTS, false);
    handoff_unlink(t->w, A, DISK);
    await_reads(t, 20);
    count_freeing(t);
}

// The inode's block count no longer has a map that is dying.
static void count_in_a_deletion_of_a_map_tree(void *argument)
{
    struct trial *t = argument;
    make_disk(t, DISK, EXTENTS, true);
    take_snapshot(t, C, SNAPSHOT);
    handoff_unlink(t->w, C, SNAPSHOT);
    operation_reclaim(volume_of(t, C));
    handoff_unlink(t->w, A, DISK);
    await_reads(t, 40);
    count_freeing(t);
}

static void count_after_a_discard(void *argument)
{
    struct trial *t = argument;
    handoff_close(t->w, A, discard_disk(t));
    count_freeing(t);
}

static void test_what_is_still_to_be_freed_is_counted_without_locks(void **state)
{
    (void)state;
    void (*const bodies[])(void *) = {count_in_a_deletion, count_in_a_deletion_of_a_map_tree,
                                      count_after_a_discard};
    for (size_t i = 0; i < sizeof(bodies) / sizeof(bodies[0]); i++) {
        struct trial t = {0};
        begin(&t, bodies[i]);
        end(&t);
        assert_true(t.is_done);
        assert_in_range(t.requests, 1, 200);
        assert_in_range(t.midway, SHARED_EXTENTS / 2, 2 * EXTENTS);
        assert_in_range(t.freeing.blocks.block_count, t.midway * 8 / 10, t.midway * 12 / 10);
        assert_int_equal(t.freeing.blocks.shared_count, 0);
        assert_int_equal(t.freeing.file_count, 1);
    }
}

static int run_unit_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_deletion_gives_way_to_a_freeze),
        cmocka_unit_test(test_truncation_gives_way_to_a_freeze),
        cmocka_unit_test(test_writer_waits_only_for_the_space_that_it_needs),
        cmocka_unit_test(test_large_deletions_do_not_hold_up_a_small_one),
        cmocka_unit_test(test_another_node_ends_the_deletion_of_one_that_left),
        cmocka_unit_test(test_a_restart_leaves_more_of_a_deletion_than_an_unmount),
        cmocka_unit_test(test_discarded_blocks_come_back),
        cmocka_unit_test(test_discarded_blocks_come_back_after_a_power_cut),
        cmocka_unit_test(test_what_is_still_to_be_freed_is_counted_without_locks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

int main(int argc, char **argv)
{
    return unit_hunt_main("background work", "slice_", argc, argv);
}

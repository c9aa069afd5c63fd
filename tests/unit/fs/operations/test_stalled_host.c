// SPDX-License-Identifier: Apache-2.0
// A guest does not wait for a stalled host (rule 137). The guest runs on A. For 20 s, C keeps every
// lock that is not the guest's own, except that of one allocation group. Times are simulated.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "base/memory.h"
#include "fs/files/past_blocks.h"
#include "fs/lanes/receipt_table.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/glimpse/glimpse.h"
#include "fs/locks/lock_types.h"
#include "fs/operations/operation.h"
#include "fs/quota/quota.h"
#include "tests/sim/mutation/unit_hunt.h"
#include "tests/sim/node/handoff_world.h"

enum { A, B, C };
enum { DISK, TEMPLATE, SMALL };
enum { EXTENTS = 3000, HELD_MAX = 128 };
enum { SLACK_BLOCKS = 64 }; // inodes, and the nodes of the groups' trees
enum { STALL_MS = 20000, WAIT_MS_MAX = 400 };

enum stall {
    KEEPS_LOCKS, // as a host that has lost its path; the group that is left is with B
    IS_CUT_OFF,  // it does not answer as a master either; that group is with A
    KEEPS_ALL,   // no group is left
};

struct trial {
    struct handoff_world *w;
    enum stall stall;
    void (*prepare)(struct trial *t); // makes the disk
    void (*request)(struct trial *t, unsigned number);
    unsigned request_count;
    unsigned work_step; // of paying debts, before which the stall begins; 0: there are none
    void (*stall_young)(void *trial); // on a young volume,
    unsigned group_count;             // where the guest then fills so many groups
    struct open_file *disk;
    struct receipts *receipts;
    uint8_t *block;
    uint32_t free_group;
    bool is_stalled;
    uint64_t longest_ms, lost_blocks;
};

static struct volume *volume_of(const struct trial *t, unsigned node)
{
    return t->w->nodes[node].volume;
}

static uint64_t free_count(const struct trial *t)
{
    struct statvfs space;
    CHECK(operation_statfs(volume_of(t, B), &space) == 0);
    return space.f_bfree;
}

// --- the stalled host ----------------------------------------------------------------------------

static size_t list_locks(const struct trial *t, struct lock_name *names)
{
    const struct geometry *g = &volume_of(t, C)->geometry;
    size_t count = 0;
    CHECK(g->ag_count + 2 * HANDOFF_NODES < HELD_MAX);
    for (uint32_t slot = 0; slot < HANDOFF_NODES; slot++) {
        names[count++] = lock_name_orphans(slot);
        names[count++] = lock_name_quota(slot);
    }
    names[count++] = lock_name_ag_map();
    for (uint32_t group = 0; group < g->ag_count; group++) {
        if (group != t->free_group || t->stall == KEEPS_ALL)
            names[count++] = lock_name_ag(group);
    }
    return count;
}

static void delay_messages(struct trial *t)
{
    uint64_t until_ns = t->w->world.now_ns + STALL_MS * HANDOFF_MS;
    for (unsigned node = A; node <= B; node++)
        t->w->nodes[node].link_free_ns[C] = t->w->nodes[C].link_free_ns[node] = until_ns;
}

static void stall(void *argument)
{
    struct trial *t = argument;
    struct lock_name names[HELD_MAX];
    struct cluster_lock *locks[HELD_MAX];
    size_t count = list_locks(t, names);
    for (size_t i = 0; i < count; i++) {
        locks[i] = cluster_lock_get(volume_of(t, C)->locks, names[i]);
        CHECK(cluster_lock_acquire(locks[i], LOCK_EXCLUSIVE, 0) == 0);
    }
    if (t->stall == IS_CUT_OFF)
        delay_messages(t);
    t->is_stalled = true;
    handoff_sleep(t->w, STALL_MS * HANDOFF_MS);
    for (size_t i = 0; i < count; i++) {
        cluster_lock_release(locks[i], LOCK_EXCLUSIVE);
        cluster_lock_put(locks[i]);
    }
    t->is_stalled = false;
}

// --- disks ---------------------------------------------------------------------------------------

// On C, so that its blocks and nodes lie in that node's groups. Every second block is a hole.
static void make_file(struct trial *t, unsigned name, uint64_t extent_count)
{
    struct volume *volume = volume_of(t, C);
    struct open_file *file = handoff_create(t->w, C, name);
    struct attributes wanted = {.stat.st_size = (off_t)2 * EXTENTS * BLOCK_BYTES}, out;
    CHECK(operation_set_attributes(volume, handoff_stat(t->w, C, name), &wanted, SET_SIZE, &out) ==
          0);
    for (uint64_t i = extent_count; i-- > 0;) {
        uint64_t offset = 2 * i * BLOCK_BYTES;
        CHECK(operation_allocate(volume, file, 0, offset, BLOCK_BYTES) == 0);
        CHECK(operation_write(volume, file, offset, t->block, BLOCK_BYTES) == BLOCK_BYTES);
    }
    handoff_close(t->w, C, file);
}

static void make_thin_disk(struct trial *t)
{
    make_file(t, DISK, 0);
}

static void make_aged_disk(struct trial *t)
{
    make_file(t, DISK, EXTENTS);
}

static void clone_template(struct trial *t)
{
    struct open_file *file = handoff_create(t->w, C, DISK);
    CHECK(operation_clone(volume_of(t, C), handoff_stat(t->w, C, TEMPLATE), file) == 0);
    handoff_close(t->w, C, file);
}

static void make_large_clone(struct trial *t)
{
    make_file(t, TEMPLATE, EXTENTS);
    clone_template(t);
}

// Its map is a copy.
static void make_small_clone(struct trial *t)
{
    volume_of(t, C)->options.shares_small_maps = false;
    make_file(t, TEMPLATE, 200);
    clone_template(t);
}

static void turn_quotas_on(struct trial *t)
{
    struct quota_status status;
    CHECK(quota_switch(volume_of(t, A)->quota, true) == 0);
    handoff_sleep(t->w, 2000 * HANDOFF_MS);
    CHECK(quota_get_status(volume_of(t, A)->quota, &status) == 0 && status.phase == QUOTA_ON);
}

static void make_disk_with_quotas(struct trial *t)
{
    turn_quotas_on(t);
    make_thin_disk(t);
}

// --- requests ------------------------------------------------------------------------------------

static uint64_t scattered_offset(unsigned number)
{
    return (uint64_t)number * 997 % EXTENTS * 2 * BLOCK_BYTES;
}

static void write_and_flush(struct trial *t, unsigned number)
{
    struct volume *volume = volume_of(t, A);
    CHECK(operation_write(volume, t->disk, scattered_offset(number), t->block, BLOCK_BYTES) ==
          BLOCK_BYTES);
    CHECK(operation_settle_file(volume, t->disk) == 0);
    CHECK(number % 4 != 0 || operation_sync_file(volume, t->disk, true) == 0);
}

static void clear(struct trial *t, int mode, uint64_t first_block, uint64_t block_count)
{
    struct volume *volume = volume_of(t, A);
    uint64_t offset = first_block * BLOCK_BYTES;
    CHECK(operation_allocate(volume, t->disk, mode | FALLOC_FL_KEEP_SIZE, offset,
                             block_count * BLOCK_BYTES) == 0);
    CHECK(operation_read(volume, t->disk, offset, t->block, BLOCK_BYTES) == BLOCK_BYTES);
    CHECK(t->block[0] == 0);
    t->block[0] = 1;
}

// In the end whole leaves of the map have gone.
static void discard(struct trial *t, unsigned number)
{
    clear(t, FALLOC_FL_PUNCH_HOLE, (uint64_t)number * 100, 100);
}

static void write_zeroes(struct trial *t, unsigned number)
{
    clear(t, FALLOC_FL_ZERO_RANGE, (uint64_t)number * 4, 4);
}

// --- the guest -----------------------------------------------------------------------------------

// The first request is before the stall, and the guest is then idle for longer than its share of a
// quota would stay.
static void start_guest(struct trial *t)
{
    struct claim_wish wish = {.claim = {.node_id = A + 1, .export_id = {1}},
                              .receipts = t->receipts};
    unsigned node = t->stall == IS_CUT_OFF ? A : B;
    t->prepare(t);
    t->disk = handoff_open(t->w, A, DISK, O_RDWR);
    CHECK(operation_claim(volume_of(t, A), t->disk, &wish) == 0);
    t->request(t, 0);
    handoff_sleep(t->w, 30000 * HANDOFF_MS);
    handoff_close(t->w, node, handoff_create(t->w, node, SMALL));
    CHECK(geometry_ag_of_block(&volume_of(t, A)->geometry, handoff_stat(t->w, node, SMALL),
                               &t->free_group));
    handoff_sleep(t->w, 3000 * HANDOFF_MS);
}

static void begin_stall(struct trial *t)
{
    coroutine_start(t->w->world.scheduler, "stall", stall, t);
    while (!t->is_stalled)
        handoff_sleep(t->w, HANDOFF_MS);
}

// The work has fetched the groups for its next step, and waits for a request of the guest.
static void stall_in_background_work(struct trial *t)
{
    uint64_t number = handoff_stat(t->w, A, DISK);
    struct cluster_lock *lock = cluster_lock_get(volume_of(t, A)->locks, lock_name_inode(number));
    clear(t, FALLOC_FL_PUNCH_HOLE, EXTENTS, EXTENTS);
    CHECK(operation_sync_file(volume_of(t, A), t->disk, true) == 0);
    past_blocks_start(volume_of(t, A), number);
    for (unsigned step = 0; step < t->work_step; step++) {
        if (step > 0)
            cluster_lock_release(lock, LOCK_EXCLUSIVE);
        CHECK(cluster_lock_acquire(lock, LOCK_EXCLUSIVE, 0) == 0);
        handoff_sleep(t->w, 50 * HANDOFF_MS);
    }
    begin_stall(t);
    cluster_lock_release(lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
}

static void run_requests(struct trial *t)
{
    for (unsigned number = 1; number <= t->request_count && t->is_stalled; number++) {
        uint64_t began_ns = t->w->world.now_ns;
        t->request(t, number);
        t->longest_ms = MAX(t->longest_ms, (t->w->world.now_ns - began_ns) / HANDOFF_MS);
        handoff_sleep(t->w, STALL_MS / 2 / t->request_count * HANDOFF_MS);
    }
}

// What was deferred must come back when C does.
static void run_trial(void *argument)
{
    struct trial *t = argument;
    uint64_t empty_free_count = free_count(t);
    start_guest(t);
    if (t->work_step > 0)
        stall_in_background_work(t);
    else
        begin_stall(t);
    run_requests(t);
    handoff_sleep(t->w, (STALL_MS + 10000) * HANDOFF_MS);
    CHECK(ring2_count_orphans(&t->w->nodes[A]) == 0 && t->w->nodes[A].orphan_count == 0);
    CHECK(operation_end_claim(t->disk, false) == 0);
    handoff_close(t->w, A, t->disk);
    handoff_unlink(t->w, A, DISK);
    if (t->prepare == make_large_clone || t->prepare == make_small_clone)
        handoff_unlink(t->w, A, TEMPLATE);
    handoff_sleep(t->w, 40000 * HANDOFF_MS);
    t->lost_blocks = empty_free_count - MIN(empty_free_count, free_count(t));
}

// The longest time that a request took, in ms.
static uint64_t measure(struct trial t)
{
    t.w = handoff_world_new(1, HANDOFF_MS, true);
    t.receipts = memory_new(sizeof(*t.receipts));
    t.block = block_buffer_new(BLOCK_BYTES);
    t.block[0] = 1;
    ring2_run(&t.w->world, run_trial, &t);
    print_message("the longest request took %llu ms\n", (unsigned long long)t.longest_ms);
    free(t.block);
    free(t.receipts);
    assert_true(handoff_world_free(t.w));
    assert_in_range(t.lost_blocks, 0, SLACK_BLOCKS);
    return t.longest_ms;
}

static void try_stalls(void (*prepare)(struct trial *t),
                       void (*request)(struct trial *t, unsigned number), unsigned request_count)
{
    struct trial t = {.prepare = prepare, .request = request, .request_count = request_count};
    for (t.stall = KEEPS_LOCKS; t.stall <= IS_CUT_OFF; t.stall++)
        assert_in_range(measure(t), 0, WAIT_MS_MAX);
}

static void test_first_writes_use_another_group(void **state)
{
    (void)state;
    try_stalls(make_thin_disk, write_and_flush, 8);
}

static void test_clone_does_not_wait_for_its_template(void **state)
{
    (void)state;
    try_stalls(make_large_clone, write_and_flush, 40);
    try_stalls(make_small_clone, write_and_flush, 40);
}

static void test_background_work_waits_without_the_disk(void **state)
{
    (void)state;
    struct trial t = {.prepare = make_large_clone, .request = write_and_flush, .request_count = 8};
    for (t.work_step = 1; t.work_step <= 24; t.work_step += 3)
        assert_in_range(measure(t), 0, WAIT_MS_MAX);
}

static void test_discards_are_deferred(void **state)
{
    (void)state;
    try_stalls(make_aged_disk, discard, 50);
    try_stalls(make_large_clone, discard, 50);
    try_stalls(make_small_clone, discard, 3);
}

static void test_zeroing_does_not_wait_for_counts(void **state)
{
    (void)state;
    try_stalls(make_small_clone, write_zeroes, 40);
}

static void test_idle_guest_keeps_an_unlimited_quota(void **state)
{
    (void)state;
    try_stalls(make_disk_with_quotas, write_and_flush, 8);
}

static void test_write_waits_if_there_is_no_other_space(void **state)
{
    (void)state;
    struct trial t = {.stall = KEEPS_ALL,
                      .prepare = make_thin_disk,
                      .request = write_and_flush,
                      .request_count = 8};
    assert_in_range(measure(t), STALL_MS / 2, STALL_MS + WAIT_MS_MAX);
}

// --- a young volume ------------------------------------------------------------------------------

static void allocate_blocks(struct trial *t, struct open_file *file, unsigned node, uint64_t count)
{
    for (uint64_t block = 0; block < count; block += 64) {
        uint64_t began_ns = t->w->world.now_ns;
        CHECK(operation_allocate(volume_of(t, node), file, 0, block * BLOCK_BYTES,
                                 64 * BLOCK_BYTES) == 0);
        t->longest_ms = MAX(t->longest_ms, (t->w->world.now_ns - began_ns) / HANDOFF_MS);
    }
}

// C keeps the locks that it has cached, and takes no other.
static void stall_as_it_is(void *argument)
{
    struct trial *t = argument;
    struct lock_name names[HELD_MAX];
    struct cluster_lock *locks[HELD_MAX];
    bool is_held[HELD_MAX];
    size_t count = list_locks(t, names);
    for (size_t i = 0; i < count; i++) {
        locks[i] = cluster_lock_get(volume_of(t, C)->locks, names[i]);
        is_held[i] = cluster_lock_is_cached(locks[i], LOCK_SHARED);
        CHECK(!is_held[i] || cluster_lock_acquire(locks[i], LOCK_SHARED, 0) == 0);
    }
    handoff_sleep(t->w, STALL_MS * HANDOFF_MS);
    for (size_t i = 0; i < count; i++) {
        if (is_held[i])
            cluster_lock_release(locks[i], LOCK_SHARED);
        cluster_lock_put(locks[i]);
    }
}

// The guest has only opened its disk when C stalls. C is the last node that has initialized a
// group.
static void run_young_trial(void *argument)
{
    struct trial *t = argument;
    uint64_t group_blocks = UINT64_C(1) << volume_of(t, A)->geometry.ag_block_shift;
    struct open_file *other = handoff_create(t->w, C, SMALL);
    handoff_close(t->w, C, handoff_create(t->w, C, DISK));
    t->disk = handoff_open(t->w, A, DISK, O_RDWR);
    handoff_sleep(t->w, 3000 * HANDOFF_MS);
    allocate_blocks(t, other, C, 2 * group_blocks);
    handoff_sleep(t->w, 3000 * HANDOFF_MS);
    CHECK(operation_allocate(volume_of(t, A), t->disk, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                             0, BLOCK_BYTES) == 0);
    t->longest_ms = 0;
    t->free_group = UINT32_MAX;
    coroutine_start(t->w->world.scheduler, "stall", t->stall_young, t);
    handoff_sleep(t->w, 500 * HANDOFF_MS);
    allocate_blocks(t, t->disk, A, t->group_count * group_blocks);
    handoff_sleep(t->w, STALL_MS * HANDOFF_MS);
    handoff_close(t->w, A, t->disk);
    handoff_close(t->w, C, other);
}

static void stall_in_group_map(void *argument)
{
    struct trial *t = argument;
    struct cluster_lock *lock = cluster_lock_get(volume_of(t, C)->locks, lock_name_ag_map());
    CHECK(cluster_lock_acquire(lock, LOCK_EXCLUSIVE, 0) == 0);
    delay_messages(t);
    handoff_sleep(t->w, STALL_MS * HANDOFF_MS);
    cluster_lock_release(lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
}

static uint64_t measure_young(void (*stall_young)(void *trial), unsigned group_count)
{
    struct trial t = {.w = handoff_world_new(1, HANDOFF_MS, true),
                      .stall_young = stall_young,
                      .group_count = group_count};
    ring2_run(&t.w->world, run_young_trial, &t);
    print_message("the longest request took %llu ms\n", (unsigned long long)t.longest_ms);
    assert_true(handoff_world_free(t.w));
    return t.longest_ms;
}

static void test_idle_host_does_not_keep_the_group_map(void **state)
{
    (void)state;
    assert_in_range(measure_young(stall_as_it_is, 5), 0, WAIT_MS_MAX);
}

static void test_a_group_is_initialized_ahead(void **state)
{
    (void)state;
    assert_in_range(measure_young(stall_in_group_map, 1), 0, WAIT_MS_MAX);
}

// --- quotas with limits --------------------------------------------------------------------------

enum { MIB = 256, LIMIT_BLOCKS = 600 * MIB }; // in blocks; the first share is a sixth of the limit

static const struct quota_owner user = {QUOTA_USER, 1000};

static void set_limits(struct trial *t, struct quota_owner owner, uint64_t hard, uint64_t soft)
{
    const struct quota_limits limits = {.block_hard = hard, .block_soft = soft};
    CHECK(quota_set(volume_of(t, B)->quota, owner, QUOTA_SET_BLOCK_HARD | QUOTA_SET_BLOCK_SOFT,
                    &limits) == 0);
}

static void open_limited_disk(struct trial *t, uint64_t hard, uint64_t soft)
{
    make_disk_with_quotas(t);
    set_limits(t, user, hard, soft);
    t->disk = handoff_open(t->w, A, DISK, O_RDWR);
    handoff_sleep(t->w, 30000 * HANDOFF_MS);
}

static void grow_disk(struct trial *t, uint64_t block_count)
{
    t->longest_ms = 0;
    allocate_blocks(t, t->disk, A, block_count);
}

static void keep_buckets(void *argument)
{
    struct trial *t = argument;
    struct cluster_lock *locks[HANDOFF_NODES];
    for (uint32_t slot = 0; slot < HANDOFF_NODES; slot++) {
        locks[slot] = cluster_lock_get(volume_of(t, C)->locks, lock_name_quota(slot));
        CHECK(cluster_lock_acquire(locks[slot], LOCK_EXCLUSIVE, 0) == 0);
    }
    t->is_stalled = true;
    handoff_sleep(t->w, STALL_MS * HANDOFF_MS);
    t->is_stalled = false;
    for (uint32_t slot = 0; slot < HANDOFF_NODES; slot++) {
        cluster_lock_release(locks[slot], LOCK_EXCLUSIVE);
        cluster_lock_put(locks[slot]);
    }
}

static void begin_keeping_buckets(struct trial *t)
{
    coroutine_start(t->w->world.scheduler, "stall", keep_buckets, t);
    while (!t->is_stalled)
        handoff_sleep(t->w, HANDOFF_MS);
}

static void end_quota_trial(struct trial *t)
{
    handoff_sleep(t->w, STALL_MS * HANDOFF_MS);
    handoff_close(t->w, A, t->disk);
}

static void grow_during_stall(struct trial *t, uint64_t block_count)
{
    begin_keeping_buckets(t);
    grow_disk(t, block_count);
    print_message("the longest request took %llu ms\n", (unsigned long long)t->longest_ms);
    assert_in_range(t->longest_ms, 0, WAIT_MS_MAX);
    end_quota_trial(t);
}

static void run_quota_trial(void (*run)(void *trial))
{
    struct trial t = {.w = handoff_world_new(1, HANDOFF_MS, true)};
    ring2_run(&t.w->world, run, &t);
    assert_true(handoff_world_free(t.w));
}

static void use_first_share(void *argument)
{
    open_limited_disk(argument, LIMIT_BLOCKS, 0);
    grow_during_stall(argument, 64 * MIB);
}

static void use_share_after_idle_time(void *argument)
{
    struct trial *t = argument;
    open_limited_disk(t, 0, LIMIT_BLOCKS);
    grow_disk(t, MIB);
    handoff_sleep(t->w, 60000 * HANDOFF_MS);
    grow_during_stall(t, 64 * MIB);
}

// The first share has 10 MiB left when the stall begins.
static void use_renewed_share(void *argument)
{
    open_limited_disk(argument, LIMIT_BLOCKS, 0);
    grow_disk(argument, 90 * MIB);
    grow_during_stall(argument, 125 * MIB);
}

static void use_share_of_new_limit(void *argument)
{
    struct trial *t = argument;
    open_limited_disk(t, 0, 0);
    set_limits(t, user, LIMIT_BLOCKS, 0);
    handoff_sleep(t->w, 3000 * HANDOFF_MS);
    grow_during_stall(t, 64 * MIB);
}

static void test_guest_under_a_limit_has_its_share_ahead(void **state)
{
    (void)state;
    run_quota_trial(use_first_share);
    run_quota_trial(use_share_after_idle_time);
    run_quota_trial(use_renewed_share);
    run_quota_trial(use_share_of_new_limit);
}

static struct quota_row row_seen_by(struct trial *t, unsigned node)
{
    struct quota_row row;
    assert_int_equal(quota_get(volume_of(t, node)->quota, user, &row), 0);
    return row;
}

// B keeps about 20 MiB that it never uses. A report shows no grace below the soft limit, so the
// time at which the grace ends tells when it began.
static void reach_limits_beside_idle_share(void *argument)
{
    struct trial *t = argument;
    struct volume *volume = volume_of(t, A);
    open_limited_disk(t, 190 * MIB, 150 * MIB);
    struct open_file *idle = handoff_create(t->w, B, SMALL);
    handoff_sleep(t->w, 30000 * HANDOFF_MS);
    grow_disk(t, 149 * MIB);
    uint64_t below_s = (uint64_t)environment_wall_ns(volume->environment) / 1000000000;
    handoff_sleep(t->w, 3000 * HANDOFF_MS);
    grow_disk(t, 151 * MIB);
    assert_true(row_seen_by(t, C).block_until_s >= below_s + 3 + QUOTA_GRACE_S_DEFAULT);
    uint64_t block = 151 * MIB;
    while (operation_allocate(volume, t->disk, 0, block * BLOCK_BYTES, BLOCK_BYTES) == 0)
        block++;
    assert_int_equal(row_seen_by(t, C).blocks, 190 * MIB);
    handoff_close(t->w, B, idle);
    end_quota_trial(t);
}

static void test_unused_share_does_not_move_a_limit(void **state)
{
    (void)state;
    run_quota_trial(reach_limits_beside_idle_share);
}

// --- looking at quotas (rule 140) ----------------------------------------------------------------

static void report_usage(void *argument)
{
    struct trial *t = argument;
    struct quota_row row;
    size_t count;
    open_limited_disk(t, LIMIT_BLOCKS, 0);
    grow_disk(t, 5 * MIB);
    assert_int_equal(row_seen_by(t, C).blocks, 5 * MIB);
    assert_int_equal(quota_report(volume_of(t, C)->quota, QUOTA_USER, user.id, &row, 1, &count), 0);
    assert_int_equal(row.blocks, 5 * MIB);
    struct cluster_lock *ledger =
        cluster_lock_get(volume_of(t, A)->locks, lock_name_ledger(volume_of(t, A)->slot));
    assert_true(cluster_lock_is_cached(ledger, LOCK_EXCLUSIVE));
    cluster_lock_put(ledger);
    end_quota_trial(t);
}

static void test_report_leaves_a_guest_its_ledger(void **state)
{
    (void)state;
    run_quota_trial(report_usage);
}

static void report_stall(void *argument)
{
    struct trial *t = argument;
    handoff_sleep(t->w, 500 * HANDOFF_MS);
    while (t->is_stalled) {
        glimpses_note_stall(volume_of(t, B)->glimpses, (struct dlm_node){C + 1, 1});
        handoff_sleep(t->w, 250 * HANDOFF_MS);
    }
}

// The first look is already waiting when the stall is reported. The projects are so many that each
// bucket's tree has leaves.
static void look_during_stall(void *argument)
{
    enum { PROJECTS = 300 };
    struct trial *t = argument;
    struct volume *looker = volume_of(t, B);
    struct quota_row row;
    size_t count;
    open_limited_disk(t, LIMIT_BLOCKS, 0);
    for (uint32_t id = 1; id <= PROJECTS; id++)
        set_limits(t, (struct quota_owner){QUOTA_PROJECT, id}, id, 0);
    begin_keeping_buckets(t);
    coroutine_start(t->w->world.scheduler, "report the stall", report_stall, t);
    assert_int_equal(quota_get(looker->quota, user, &row), -EAGAIN);
    assert_int_equal(quota_report(looker->quota, QUOTA_USER, 0, &row, 1, &count), -EAGAIN);
    for (uint32_t id = 1; id <= PROJECTS; id++) {
        assert_int_equal(quota_get_project(looker->quota, id, &row), 0);
        assert_int_equal(row.limits.block_hard, id);
    }
    assert_int_equal(quota_get_project(looker->quota, PROJECTS + 1, &row), -ENODATA);
    assert_true(t->is_stalled);
    assert_int_equal(lock_table_oldest_request_ns(looker->locks), UINT64_MAX);
    end_quota_trial(t);
}

static void test_quota_looks_do_not_wait_for_a_stalled_host(void **state)
{
    (void)state;
    run_quota_trial(look_during_stall);
}

static int run_unit_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_first_writes_use_another_group),
        cmocka_unit_test(test_clone_does_not_wait_for_its_template),
        cmocka_unit_test(test_background_work_waits_without_the_disk),
        cmocka_unit_test(test_discards_are_deferred),
        cmocka_unit_test(test_zeroing_does_not_wait_for_counts),
        cmocka_unit_test(test_idle_guest_keeps_an_unlimited_quota),
        cmocka_unit_test(test_write_waits_if_there_is_no_other_space),
        cmocka_unit_test(test_idle_host_does_not_keep_the_group_map),
        cmocka_unit_test(test_a_group_is_initialized_ahead),
        cmocka_unit_test(test_guest_under_a_limit_has_its_share_ahead),
        cmocka_unit_test(test_unused_share_does_not_move_a_limit),
        cmocka_unit_test(test_report_leaves_a_guest_its_ledger),
        cmocka_unit_test(test_quota_looks_do_not_wait_for_a_stalled_host),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

int main(int argc, char **argv)
{
    return unit_hunt_main("a stalled host", "late_", argc, argv);
}

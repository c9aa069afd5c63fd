// SPDX-License-Identifier: Apache-2.0
// What operations cost when another node had their locks, in simulated time and in counts of
// requests and messages.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/block/block_device.h"
#include "base/check.h"
#include "fs/files/receipts.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/lock_types.h"
#include "fs/operations/operation.h"
#include "fs/operations/resume.h"
#include "tests/sim/node/handoff_races.h"
#include "tests/sim/node/handoff_world.h"

enum { A, B, C };
enum { FILES = 600, ROUNDS = 300, RACE_SEEDS = 8 };

static const uint64_t latency_ns = HANDOFF_MS;

struct trial {
    struct handoff_world *w;
    void (*prepare)(struct trial *trial); // not measured; may be NULL
    void (*measured)(struct trial *trial);
    bool lacks_fua;
    struct handoff_costs costs;
    unsigned running_count;
    uint64_t found; // what the trial is about, besides its costs
};

static void play(void *argument)
{
    struct trial *trial = argument;
    if (trial->prepare != NULL)
        trial->prepare(trial);
    struct handoff_costs before = handoff_costs_now(trial->w);
    trial->measured(trial);
    trial->costs = handoff_costs_since(trial->w, before);
}

static struct handoff_costs run(struct trial *trial)
{
    trial->w = handoff_world_new(1, latency_ns, !trial->lacks_fua);
    ring2_run(&trial->w->world, play, trial);
    assert_true(handoff_world_free(trial->w));
    struct handoff_costs costs = trial->costs;
    print_message("%llu us, %llu reads, %llu writes, %llu flushes, %llu commits, %llu messages\n",
                  (unsigned long long)costs.ns / 1000, (unsigned long long)costs.reads,
                  (unsigned long long)costs.writes, (unsigned long long)costs.flushes,
                  (unsigned long long)costs.commits, (unsigned long long)costs.messages);
    return costs;
}

static void make_file(struct trial *trial, unsigned node, unsigned name)
{
    handoff_close(trial->w, node, handoff_create(trial->w, node, name));
}

static void make_files_on_a(struct trial *trial)
{
    for (unsigned i = 0; i < FILES; i++)
        make_file(trial, A, i);
    CHECK(operation_sync_volume(trial->w->nodes[A].volume) == 0);
}

static bool is_cached(struct trial *trial, unsigned node, uint64_t inode, enum lock_mode mode)
{
    struct lock_table *locks = trial->w->nodes[node].volume->locks;
    struct cluster_lock *lock = cluster_lock_get(locks, lock_name_inode(inode));
    bool is_here = cluster_lock_is_cached(lock, mode);
    cluster_lock_put(lock);
    return is_here;
}

// --- one directory -------------------------------------------------------------------------------

static void create_a_share(void *argument)
{
    struct trial *trial = argument;
    unsigned node = (unsigned)trial->found++;
    for (unsigned i = node; i < FILES; i += HANDOFF_NODES) {
        make_file(trial, node, i);
        handoff_sleep(trial->w, latency_ns);
    }
    trial->running_count--;
}

static void create_at_once(struct trial *trial)
{
    for (; trial->running_count < HANDOFF_NODES; trial->running_count++)
        coroutine_start(trial->w->world.scheduler, "creates", create_a_share, trial);
    while (trial->running_count > 0)
        handoff_sleep(trial->w, latency_ns);
}

static void test_a_busy_directory_stays_for_many_creates(void **state)
{
    (void)state;
    struct handoff_costs costs = run(&(struct trial){.measured = create_at_once});
    assert_in_range(costs.commits, HANDOFF_NODES, FILES / 10);
    assert_in_range(costs.ns, 0, latency_ns * FILES * 3 / 2);
}

static void create_in_turn(struct trial *trial)
{
    for (unsigned i = 0; i < ROUNDS; i++)
        make_file(trial, i % 2, i);
}

// The last create leaves the expectation of another; B's first look uses it up.
static void look_after_changes(struct trial *trial)
{
    uint64_t directory = trial->w->directory;
    for (unsigned i = 0; i < 2; i++) {
        make_file(trial, A, ROUNDS + i);
        handoff_stat(trial->w, B, 0);
        trial->found = trial->found * 10 + is_cached(trial, B, directory, LOCK_EXCLUSIVE);
    }
}

static void test_a_lookup_before_a_change_takes_the_lock_exclusively(void **state)
{
    (void)state;
    struct trial trial = {.prepare = create_in_turn, .measured = look_after_changes};
    run(&trial);
    assert_int_equal(trial.found, 10);
}

// --- nodes that wait for each other --------------------------------------------------------------

static void create_and_stat(struct trial *trial)
{
    for (unsigned i = 0; i < ROUNDS; i++) {
        make_file(trial, A, i);
        handoff_stat(trial->w, B, i);
    }
}

// A round waits for the LUN five times: the commit, the writes in place, and three reads. A hold in
// every round, or a separate write of the new inode, would add to that.
static void test_strict_turns_are_not_delayed(void **state)
{
    (void)state;
    struct handoff_costs costs = run(&(struct trial){.measured = create_and_stat});
    assert_in_range(costs.ns, 0, latency_ns * ROUNDS * 5);
}

static void test_fua_replaces_the_flushes_of_a_release(void **state)
{
    (void)state;
    struct trial with = {.measured = create_in_turn};
    struct trial without = {.measured = create_in_turn, .lacks_fua = true};
    assert_in_range(run(&with).flushes, 0, ROUNDS / 10);
    assert_in_range(run(&without).flushes, 3 * (ROUNDS - 1), 4 * ROUNDS);
}

static void append_in_turn(struct trial *trial)
{
    struct handoff_world *w = trial->w;
    void *block = block_buffer_new(BLOCK_BYTES);
    make_file(trial, A, 0);
    struct open_file *files[] = {handoff_open(w, A, 0, O_WRONLY | O_APPEND),
                                 handoff_open(w, B, 0, O_WRONLY | O_APPEND)};
    for (unsigned i = 0; i < ROUNDS; i++)
        CHECK(operation_write(w->nodes[i % 2].volume, files[i % 2], 0, block, BLOCK_BYTES) ==
              BLOCK_BYTES);
    handoff_close(w, A, files[A]);
    handoff_close(w, B, files[B]);
    struct attributes attributes;
    CHECK(operation_get_attributes(w->nodes[C].volume, handoff_stat(w, C, 0), &attributes) == 0);
    CHECK(attributes.stat.st_size == (off_t)ROUNDS * BLOCK_BYTES);
    trial->found = (uint64_t)attributes.stat.st_blocks * 512 / BLOCK_BYTES;
    free(block);
}

// With an extent for each append the map would outgrow the inode, and be read at every turn.
static void test_appends_in_turn_share_extents(void **state)
{
    (void)state;
    struct trial trial = {.measured = append_in_turn};
    assert_in_range(run(&trial).reads, ROUNDS, ROUNDS * 11 / 10);
    assert_in_range(trial.found, ROUNDS, ROUNDS * 5 / 4 + 1);
}

// As through a mount: each append is committed or has write-intent records when it is acknowledged.
static void append_with_records(struct trial *trial, unsigned appends_in_a_turn)
{
    struct handoff_world *w = trial->w;
    void *block = block_buffer_new(BLOCK_BYTES);
    struct receipts *receipts = calloc(2, sizeof(*receipts));
    struct open_file *files[2];
    make_file(trial, A, 0);
    for (unsigned node = A; node <= B; node++) {
        files[node] = handoff_open(w, node, 0, O_WRONLY | O_APPEND);
        CHECK(operation_attach_receipts(w->nodes[node].volume, files[node], &receipts[node]) == 0);
    }
    for (unsigned i = 0; i < ROUNDS * appends_in_a_turn; i++) {
        unsigned node = i / appends_in_a_turn % 2;
        struct volume *volume = w->nodes[node].volume;
        CHECK(operation_write(volume, files[node], 0, block, BLOCK_BYTES) == BLOCK_BYTES);
        CHECK(operation_settle_file(volume, files[node]) == 0);
        trial->found += receipts[node].count == 0;
        CHECK(receipts[node].count > 0 || operation_is_committed(volume, files[node]));
    }
    for (unsigned node = A; node <= B; node++) {
        operation_detach_receipts(w->nodes[node].volume, files[node]);
        handoff_close(w, node, files[node]);
    }
    free(receipts);
    free(block);
}

static void append_once_a_turn(struct trial *trial)
{
    append_with_records(trial, 1);
}

static void append_twice_a_turn(struct trial *trial)
{
    append_with_records(trial, 2);
}

static void test_a_single_append_in_a_turn_costs_one_commit(void **state)
{
    (void)state;
    struct trial once = {.measured = append_once_a_turn}, twice = {.measured = append_twice_a_turn};
    assert_in_range(run(&once).commits, ROUNDS, ROUNDS * 11 / 10);
    run(&twice);
    assert_in_range(twice.found, 0, 2); // appends without records
}

// --- many files of another node ------------------------------------------------------------------

static void stat_on_b(struct trial *trial)
{
    for (unsigned i = 0; i < FILES; i++)
        handoff_stat(trial->w, B, i);
}

static void test_stats_without_a_listing_are_fetched_ahead(void **state)
{
    (void)state;
    struct trial trial = {.prepare = make_files_on_a, .measured = stat_on_b};
    struct handoff_costs costs = run(&trial);
    assert_in_range(costs.reads, 0, FILES / 8);
    assert_in_range(costs.ns, 0, latency_ns * FILES / 4);
}

static void watch_few_busy_files(struct trial *trial)
{
    struct handoff_world *w = trial->w;
    uint64_t bystander = handoff_stat(w, A, FILES - 1);
    for (unsigned i = 0; i < ROUNDS; i++) {
        handoff_close(w, A, handoff_open(w, A, i % 4, O_WRONLY | O_TRUNC));
        handoff_stat(w, B, i % 4);
    }
    trial->found = is_cached(trial, A, bystander, LOCK_EXCLUSIVE);
}

static void test_a_few_busy_files_leave_the_others_alone(void **state)
{
    (void)state;
    struct trial trial = {.prepare = make_files_on_a, .measured = watch_few_busy_files};
    run(&trial);
    assert_true(trial.found);
}

// A process takes a moment between its calls, in which the reaper runs.
static void unlink_all(struct trial *trial, unsigned node)
{
    for (unsigned i = 0; i < FILES; i++) {
        handoff_unlink(trial->w, node, i);
        handoff_sleep(trial->w, latency_ns);
    }
    handoff_sleep(trial->w, 200 * HANDOFF_MS);
    CHECK(ring2_count_orphans(&trial->w->nodes[node]) == 0);
    trial->found = trial->w->nodes[node].orphan_count;
}

static void unlink_on_a(struct trial *trial)
{
    unlink_all(trial, A);
}

static void unlink_on_b(struct trial *trial)
{
    unlink_all(trial, B);
}

static void test_removals_share_their_commits(void **state)
{
    (void)state;
    struct trial trial = {.prepare = make_files_on_a, .measured = unlink_on_a};
    assert_in_range(run(&trial).commits, 1, FILES / 10);
    assert_int_equal(trial.found, 0);
}

static void test_removals_of_another_nodes_files_are_fetched_ahead(void **state)
{
    (void)state;
    struct trial trial = {.prepare = make_files_on_a, .measured = unlink_on_b};
    struct handoff_costs costs = run(&trial);
    assert_in_range(costs.commits, 1, FILES / 10);
    assert_in_range(costs.reads, 0, FILES / 8);
    assert_int_equal(trial.found, 0);
}

// The messages of a write that follows a look from another node, twice over.
static void write_block(struct handoff_world *w, unsigned node, struct open_file *file)
{
    void *data = block_buffer_new(BLOCK_BYTES);
    CHECK(operation_write(w->nodes[node].volume, file, 0, data, BLOCK_BYTES) == BLOCK_BYTES);
    free(data);
}

// Counts the messages that A's writes need, each some time after another node has read the file.
static void write_after_reads(struct trial *trial, struct open_file *disk, uint64_t later_ms)
{
    struct handoff_world *w = trial->w;
    void *data = block_buffer_new(BLOCK_BYTES);
    write_block(w, A, disk);
    for (unsigned node = B; node <= C; node++) {
        struct open_file *reader = handoff_open(w, node, 0, O_RDONLY);
        CHECK(operation_read(w->nodes[node].volume, reader, 0, data, BLOCK_BYTES) == BLOCK_BYTES);
        handoff_close(w, node, reader);
        handoff_sleep(w, (node == B ? 200 : later_ms) * HANDOFF_MS);
        struct handoff_costs before = handoff_costs_now(w);
        write_block(w, A, disk);
        trial->found += handoff_costs_since(w, before).messages;
    }
    free(data);
}

static void write_an_export_after_reads(struct trial *trial)
{
    struct open_file *disk = handoff_create(trial->w, A, 0);
    struct claim_wish wish = {.claim = {.export_id = {1}, .node_id = 1}};
    CHECK(operation_claim(trial->w->nodes[A].volume, disk, &wish) == 0);
    write_after_reads(trial, disk, 200);
    CHECK(operation_end_claim(disk, false) == 0);
    handoff_close(trial->w, A, disk);
}

static void write_directly_after_reads(struct trial *trial)
{
    handoff_close(trial->w, A, handoff_create(trial->w, A, 0));
    struct open_file *disk = handoff_open(trial->w, A, 0, O_RDWR | O_DIRECT);
    write_after_reads(trial, disk, 5200);
    handoff_close(trial->w, A, disk);
}

static void test_a_disk_needs_no_other_node_after_a_read(void **state)
{
    (void)state;
    struct trial export = {.measured = write_an_export_after_reads};
    struct trial mount = {.measured = write_directly_after_reads};
    run(&export);
    run(&mount);
    assert_int_equal(export.found, 0);
    assert_int_equal(mount.found, 0);
}

// Counts the messages of 2 s in which A writes and B reads all the time.
static void read_beside_a_writer(struct trial *trial)
{
    struct handoff_world *w = trial->w;
    void *data = block_buffer_new(BLOCK_BYTES);
    handoff_close(w, A, handoff_create(w, A, 0));
    struct open_file *writer = handoff_open(w, A, 0, O_RDWR | O_DIRECT);
    struct open_file *reader = handoff_open(w, B, 0, O_RDONLY | O_DIRECT | O_NOATIME);
    struct handoff_costs before = {};
    for (unsigned round = 0; round < 100; round++) {
        if (round == 50)
            before = handoff_costs_now(w);
        write_block(w, A, writer);
        CHECK(operation_read(w->nodes[B].volume, reader, 0, data, BLOCK_BYTES) == BLOCK_BYTES);
        handoff_sleep(w, 40 * HANDOFF_MS);
    }
    trial->found = handoff_costs_since(w, before).messages;
    handoff_close(w, A, writer);
    handoff_close(w, B, reader);
    free(data);
}

static void test_a_steady_reader_shares_the_lock_with_a_writer(void **state)
{
    (void)state;
    struct trial trial = {.measured = read_beside_a_writer};
    run(&trial);
    assert_int_equal(trial.found, 0);
}

static void leave_two_writers_idle(struct trial *trial)
{
    struct handoff_world *w = trial->w;
    handoff_close(w, A, handoff_create(w, A, 0));
    struct open_file *first = handoff_open(w, A, 0, O_RDWR | O_DIRECT);
    struct open_file *second = handoff_open(w, B, 0, O_RDWR | O_DIRECT);
    write_block(w, A, first);
    write_block(w, B, second);
    handoff_sleep(w, 12000 * HANDOFF_MS);
    struct handoff_costs before = handoff_costs_now(w);
    handoff_sleep(w, 12000 * HANDOFF_MS);
    trial->found = handoff_costs_since(w, before).messages;
    handoff_close(w, A, first);
    handoff_close(w, B, second);
}

static void test_two_idle_writers_leave_the_lock_alone(void **state)
{
    (void)state;
    struct trial trial = {.measured = leave_two_writers_idle};
    run(&trial);
    assert_int_equal(trial.found, 0);
}

enum { SPARSE_EXTENTS = 1000, SPARSE_STRIDE = 4 * BLOCK_BYTES };

// As cp(1) copies a sparse file: one small request for each extent.
static void copy_by_extents(void *argument)
{
    struct trial *trial = argument;
    struct volume *volume = trial->w->nodes[B].volume;
    struct open_file *from = handoff_open(trial->w, B, 0, O_RDONLY);
    struct open_file *to = handoff_create(trial->w, B, 1);
    for (uint64_t at = 0; at < (uint64_t)SPARSE_EXTENTS * SPARSE_STRIDE; at += SPARSE_STRIDE) {
        CHECK(operation_clone_range(volume, from, at, to, at, BLOCK_BYTES) == BLOCK_BYTES);
        handoff_sleep(trial->w, latency_ns);
    }
    handoff_close(trial->w, B, from);
    handoff_close(trial->w, B, to);
    trial->running_count--;
}

// Finds the longest write, in milliseconds.
static void write_beside_a_copy(struct trial *trial)
{
    struct handoff_world *w = trial->w;
    struct open_file *disk = handoff_create(w, A, 0);
    void *data = block_buffer_new(BLOCK_BYTES);
    for (uint64_t i = SPARSE_EXTENTS; i-- > 0;)
        CHECK(operation_write(w->nodes[A].volume, disk, i * SPARSE_STRIDE, data, BLOCK_BYTES) ==
              BLOCK_BYTES);
    free(data);
    CHECK(operation_sync_volume(w->nodes[A].volume) == 0);
    handoff_sleep(w, 2000 * HANDOFF_MS);
    trial->running_count = 1;
    coroutine_start(w->world.scheduler, "copy", copy_by_extents, trial);
    while (trial->running_count > 0) {
        struct handoff_costs before = handoff_costs_now(w);
        write_block(w, A, disk);
        trial->found = MAX(trial->found, handoff_costs_since(w, before).ns / HANDOFF_MS);
        handoff_sleep(w, latency_ns);
    }
    handoff_close(w, A, disk);
}

static void test_a_copy_does_not_keep_the_lock_from_the_writer(void **state)
{
    (void)state;
    struct trial trial = {.measured = write_beside_a_copy};
    run(&trial);
    print_message("the longest write took %llu ms\n", (unsigned long long)trial.found);
    assert_in_range(trial.found, 1, 50);
}

// --- a group that a deletion on another node needs too -------------------------------------------

static void use_group(struct trial *trial, unsigned node)
{
    struct cluster_lock *lock =
        cluster_lock_get(trial->w->nodes[node].volume->locks, lock_name_ag(0));
    CHECK(cluster_lock_acquire(lock, LOCK_EXCLUSIVE, 0) == 0);
    handoff_sleep(trial->w, latency_ns / 2);
    cluster_lock_release(lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
}

static void use_group_in_background(void *argument)
{
    struct trial *trial = argument;
    coroutine_enter_background(trial->w->world.scheduler);
    while (trial->running_count > 1)
        use_group(trial, B);
    trial->running_count--;
}

// Counts the messages of 32 uses in a row, after many single ones.
static void use_group_in_a_burst(struct trial *trial)
{
    trial->running_count = 2;
    coroutine_start(trial->w->world.scheduler, "deletion", use_group_in_background, trial);
    for (unsigned i = 0; i < 45; i++) {
        handoff_sleep(trial->w, 100 * HANDOFF_MS);
        use_group(trial, A);
    }
    struct handoff_costs before = handoff_costs_now(trial->w);
    for (unsigned i = 0; i < 32; i++)
        use_group(trial, A);
    trial->found = handoff_costs_since(trial->w, before).messages;
    trial->running_count--;
    while (trial->running_count > 0)
        handoff_sleep(trial->w, latency_ns);
}

static void test_a_group_stays_for_a_burst_after_single_uses(void **state)
{
    (void)state;
    struct trial trial = {.measured = use_group_in_a_burst};
    run(&trial);
    assert_in_range(trial.found, 1, 60);
}

// --- races ---------------------------------------------------------------------------------------

static void test_nobody_starves(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= RACE_SEEDS; seed++) {
        const char *failure = handoff_races_run(seed);
        if (failure != NULL)
            fail_msg("seed %llu: %s", (unsigned long long)seed, failure);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_busy_directory_stays_for_many_creates),
        cmocka_unit_test(test_a_lookup_before_a_change_takes_the_lock_exclusively),
        cmocka_unit_test(test_strict_turns_are_not_delayed),
        cmocka_unit_test(test_fua_replaces_the_flushes_of_a_release),
        cmocka_unit_test(test_appends_in_turn_share_extents),
        cmocka_unit_test(test_a_single_append_in_a_turn_costs_one_commit),
        cmocka_unit_test(test_stats_without_a_listing_are_fetched_ahead),
        cmocka_unit_test(test_a_few_busy_files_leave_the_others_alone),
        cmocka_unit_test(test_removals_share_their_commits),
        cmocka_unit_test(test_removals_of_another_nodes_files_are_fetched_ahead),
        cmocka_unit_test(test_a_disk_needs_no_other_node_after_a_read),
        cmocka_unit_test(test_a_steady_reader_shares_the_lock_with_a_writer),
        cmocka_unit_test(test_two_idle_writers_leave_the_lock_alone),
        cmocka_unit_test(test_a_copy_does_not_keep_the_lock_from_the_writer),
        cmocka_unit_test(test_a_group_stays_for_a_burst_after_single_uses),
        cmocka_unit_test(test_nobody_starves),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

// SPDX-License-Identifier: Apache-2.0
// Quotas are turned on while other nodes change the volume (rule 146). A counts, and fsck verifies
// the sums after the unmount. Times are simulated. SEEDS=n runs more histories.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/admin/volume_slots.h"
#include "fs/locks/cluster_lock.h"
#include "fs/locks/freeze.h"
#include "fs/locks/glimpse/glimpse.h"
#include "fs/locks/lock_types.h"
#include "fs/operations/operation.h"
#include "fs/quota/quota.h"
#include "fs/quota/quota_count.h"
#include "fs/quota/quota_watch.h"
#include "journal/journal.h"
#include "tests/sim/mutation/unit_hunt.h"
#include "tests/sim/node/handoff_world.h"

enum { A, B, C };
enum { DIRECTORIES = 16, NAMES = 300, SEEDS = 6, MANY_FILES = 10000 };
enum { SPACER_BLOCKS = 10 }; // between two inodes, so that each takes a request

static const struct credentials user = {.uid = 1000, .gid = 1000};

// The first DIRECTORIES entries are directories, of which number 0 is the root.
struct entry {
    uint64_t inode; // 0: the name does not exist
    unsigned parent;
};

struct trial {
    struct handoff_world *w;
    void (*meanwhile)(struct trial *t); // called over and over during the count
    struct entry entries[NAMES];
    struct open_file *kept; // open on B, perhaps without a name
    unsigned call_count, depth_max;
    bool is_switching;
    struct quota_status status;
    struct handoff_costs frozen, all;
};

static struct volume *volume_of(const struct trial *t, unsigned node)
{
    return t->w->nodes[node].volume;
}

static unsigned draw(struct trial *t, unsigned bound)
{
    return (unsigned)random_below(&t->w->world.random, bound);
}

// --- changes -------------------------------------------------------------------------------------

struct name {
    char text[128];
};

// Long, so that directories split and merge their nodes.
static struct name name_of(unsigned number)
{
    struct name name;
    snprintf(name.text, sizeof(name.text), "%0100u", number);
    return name;
}

static uint64_t parent_of(const struct trial *t, unsigned number)
{
    return t->entries[t->entries[number].parent].inode;
}

static unsigned draw_directory(struct trial *t)
{
    unsigned number = draw(t, 1 + draw(t, DIRECTORIES));
    return t->entries[number].inode != 0 ? number : 0;
}

static void grow(struct volume *volume, uint64_t inode, uint64_t first_block)
{
    struct open_file *file;
    CHECK(operation_open(volume, inode, O_RDWR, &file) == 0);
    CHECK(operation_allocate(volume, file, 0, first_block * BLOCK_BYTES,
                             SPACER_BLOCKS * BLOCK_BYTES) == 0);
    CHECK(operation_release(volume, file) == 0);
}

static void create(struct trial *t, struct volume *volume, unsigned number, unsigned parent)
{
    struct attributes made;
    struct name name = name_of(number);
    uint64_t in = t->entries[parent].inode;
    if (number < DIRECTORIES) {
        CHECK(operation_make_directory(volume, in, name.text, 0755, &user, &made) == 0);
    } else {
        CHECK(operation_create(volume, in, name.text, S_IFREG | 0644, 0, &user, -1, &made, NULL) ==
              0);
        grow(volume, made.inode, 0);
    }
    t->entries[number] = (struct entry){made.inode, parent};
}

static void create_or_link(struct trial *t, struct volume *volume, unsigned number)
{
    struct attributes out;
    unsigned parent = draw_directory(t);
    uint64_t other = t->entries[DIRECTORIES + draw(t, NAMES - DIRECTORIES)].inode;
    if (number < DIRECTORIES || other == 0 || draw(t, 2) == 0) {
        create(t, volume, number, parent);
        return;
    }
    CHECK(operation_link(volume, other, t->entries[parent].inode, name_of(number).text, &out) == 0);
    t->entries[number] = (struct entry){other, parent};
}

static void move(struct trial *t, struct volume *volume, unsigned number, unsigned parent)
{
    struct name name = name_of(number);
    int result = operation_rename(volume, parent_of(t, number), name.text, t->entries[parent].inode,
                                  name.text, 0);
    CHECK(result == 0 || (result == -EINVAL && number < DIRECTORIES)); // into itself
    if (result == 0)
        t->entries[number].parent = parent;
}

static void remove_name(struct trial *t, struct volume *volume, unsigned number)
{
    struct name name = name_of(number);
    int result = number < DIRECTORIES
                     ? operation_remove_directory(volume, parent_of(t, number), name.text)
                     : operation_unlink(volume, parent_of(t, number), name.text);
    CHECK(result == 0 || result == -ENOTEMPTY);
    if (result == 0)
        t->entries[number].inode = 0;
}

static void change_owner(struct trial *t, struct volume *volume, unsigned number)
{
    struct attributes out, wanted = {.stat = {.st_uid = 1 + draw(t, 5), .st_gid = 1 + draw(t, 5)}};
    CHECK(operation_set_attributes(volume, t->entries[number].inode, &wanted, SET_UID | SET_GID,
                                   &out) == 0);
}

static void keep_and_delete(struct trial *t, struct volume *volume, unsigned number)
{
    if (t->kept != NULL)
        handoff_close(t->w, B, t->kept);
    CHECK(operation_open(volume_of(t, B), t->entries[number].inode, O_RDWR, &t->kept) == 0);
    remove_name(t, volume, number);
}

static void change_anything(struct trial *t)
{
    struct volume *volume = volume_of(t, draw(t, 16) == 0 ? A : B + draw(t, 2));
    unsigned number = 1 + draw(t, (draw(t, 3) == 0 ? DIRECTORIES : NAMES) - 1);
    unsigned choice = draw(t, number < DIRECTORIES ? 6 : 8);
    if (t->entries[number].inode == 0)
        create_or_link(t, volume, number);
    else if (choice < 3)
        move(t, volume, number, draw_directory(t));
    else if (choice < 5)
        remove_name(t, volume, number);
    else if (choice == 5)
        change_owner(t, volume, number);
    else if (choice == 6)
        grow(volume, t->entries[number].inode, draw(t, 100));
    else
        keep_and_delete(t, volume, number);
}

// --- a trial -------------------------------------------------------------------------------------

static bool is_turning_on(struct trial *t)
{
    CHECK(quota_get_status(volume_of(t, A)->quota, &t->status) == 0);
    return t->status.phase == QUOTA_TURNS_ON;
}

static void measure_freezes(void *argument)
{
    struct trial *t = argument;
    do {
        struct handoff_costs before = handoff_costs_now(t->w);
        bool was_frozen = freeze_is_under_way(volume_of(t, A)->freeze);
        handoff_sleep(t->w, HANDOFF_MS / 4);
        struct handoff_costs step = handoff_costs_since(t->w, before);
        if (was_frozen || freeze_is_under_way(volume_of(t, A)->freeze)) {
            t->frozen.ns += step.ns;
            t->frozen.reads += step.reads;
            t->frozen.writes += step.writes + step.flushes;
        }
    } while (is_turning_on(t));
    t->is_switching = false;
}

static void turn_on(void *argument)
{
    struct trial *t = argument;
    struct handoff_costs before = handoff_costs_now(t->w);
    CHECK(quota_switch(volume_of(t, A)->quota, true) == 0);
    t->is_switching = true;
    coroutine_start(t->w->world.scheduler, "measure", measure_freezes, t);
    for (; t->is_switching; t->call_count++) {
        if (t->meanwhile != NULL)
            t->meanwhile(t);
        handoff_sleep(t->w, HANDOFF_MS);
    }
    t->all = handoff_costs_since(t->w, before);
    if (t->kept != NULL)
        handoff_close(t->w, B, t->kept);
}

static void populate(void *argument)
{
    struct trial *t = argument;
    for (unsigned i = 1; i < NAMES; i++)
        create(t, volume_of(t, B), i, draw_directory(t));
}

static struct trial *trial_new(uint64_t seed)
{
    struct trial *t = memory_new(sizeof(*t));
    t->w = handoff_world_new(seed, HANDOFF_MS, seed % 2 == 0);
    t->entries[0].inode = t->w->directory;
    return t;
}

// A's path is slow, so that the count takes about a second.
static struct trial *trial_new_populated(uint64_t seed, void (*meanwhile)(struct trial *t))
{
    struct trial *t = trial_new(seed);
    t->meanwhile = meanwhile;
    ring2_run(&t->w->world, populate, t);
    sim_disk_slow(t->w->nodes[A].path, 10 * HANDOFF_MS);
    return t;
}

// Returns what was measured.
static struct trial finish(struct trial *t, int expected)
{
    ring2_run(&t->w->world, turn_on, t);
    bool is_sound = handoff_world_free(t->w);
    struct trial measured = *t;
    free(t);
    assert_int_equal(measured.status.ended, expected);
    assert_int_equal(measured.status.phase,
                     expected == 0 || expected == -EALREADY ? QUOTA_ON : QUOTA_OFF);
    assert_true(is_sound);
    return measured;
}

// --- tests ---------------------------------------------------------------------------------------

static void test_sums_are_exact_while_all_nodes_change(void **state)
{
    (void)state;
    const char *wanted = getenv("SEEDS");
    uint64_t seed_count = wanted != NULL ? strtoull(wanted, NULL, 10) : SEEDS;
    for (uint64_t seed = 1; seed <= seed_count; seed++) {
        struct trial t = finish(trial_new_populated(seed, change_anything), 0);
        print_message("seed %llu: %u changes, %llu reads, %llu of them under the freeze\n",
                      (unsigned long long)seed, t.call_count, (unsigned long long)t.all.reads,
                      (unsigned long long)t.frozen.reads);
        assert_in_range(t.call_count, 30, UINT32_MAX);
        assert_in_range(t.frozen.reads, 1, NAMES / 2);
    }
}

static void create_many(void *argument)
{
    struct trial *t = argument;
    for (unsigned i = 0; i < MANY_FILES; i++) {
        struct open_file *file = handoff_create(t->w, B, i);
        CHECK(operation_allocate(volume_of(t, B), file, 0, 0, 2 * BLOCK_BYTES) == 0);
        handoff_close(t->w, B, file);
    }
}

static void create_one_more(struct trial *t)
{
    handoff_close(t->w, B, handoff_create(t->w, B, MANY_FILES + t->call_count));
    handoff_sleep(t->w, 10 * HANDOFF_MS);
}

static struct trial count_beside_a_writer(bool has_many_files)
{
    struct trial *t = trial_new(1);
    t->meanwhile = create_one_more;
    volume_of(t, A)->options.cache_bytes = (uint64_t)2 * MANY_FILES * QUOTA_COUNT_BLOCK_BYTES;
    if (has_many_files)
        ring2_run(&t->w->world, create_many, t);
    struct trial measured = finish(t, 0);
    print_message(
        "%llu inodes: %llu reads; frozen for %llu ms, %llu reads, %llu other requests\n",
        (unsigned long long)measured.status.counted, (unsigned long long)measured.all.reads,
        (unsigned long long)(measured.frozen.ns / HANDOFF_MS),
        (unsigned long long)measured.frozen.reads, (unsigned long long)measured.frozen.writes);
    return measured;
}

static void test_freeze_does_not_grow_with_the_files(void **state)
{
    (void)state;
    struct trial empty = count_beside_a_writer(false), full = count_beside_a_writer(true);
    assert_in_range(full.status.counted, MANY_FILES + 1, MANY_FILES + 1 + full.call_count);
    assert_in_range(full.frozen.reads, 1, empty.frozen.reads + 15);
    assert_in_range(full.frozen.ns, 1, empty.frozen.ns + 20 * HANDOFF_MS);
}

static int go_on(void *context, uint64_t inode_count)
{
    (void)context, (void)inode_count;
    return 0;
}

// The count hears of a whole tree only under the freeze.
static void count_hidden_tree(void *argument)
{
    struct trial *t = argument;
    struct volume *volume = volume_of(t, A);
    struct quota_count *count = quota_count_new(volume, go_on, NULL);
    CHECK(quota_count_read(count, 1) == 0);
    create(t, volume, 1, 0);
    for (unsigned i = DIRECTORIES; i < NAMES; i++)
        create(t, volume, i, 1);
    quota_count_note_written(count, t->entries[0].inode);
    CHECK(freeze_hold(volume->freeze) == 0);
    struct handoff_costs before = handoff_costs_now(t->w);
    CHECK(quota_count_finish(count, 50) == -EAGAIN);
    t->frozen = handoff_costs_since(t->w, before);
    freeze_let_go(volume->freeze);
    CHECK(quota_count_read(count, 1) == 0 && freeze_hold(volume->freeze) == 0);
    CHECK(quota_count_finish(count, 0) == 0);
    t->status.counted =
        (uint64_t)quota_count_find(count, (struct quota_owner){QUOTA_USER, user.uid})->inodes;
    freeze_let_go(volume->freeze);
    quota_count_free(count);
}

static void test_leaves_a_large_find_until_after_the_thaw(void **state)
{
    (void)state;
    struct trial *t = trial_new(1);
    ring2_run(&t->w->world, count_hidden_tree, t);
    assert_in_range(t->frozen.reads, 1, 50);
    assert_int_equal(t->status.counted, 1 + NAMES - DIRECTORIES);
    assert_true(handoff_world_free(t->w));
    free(t);
}

static void change_owner_on_c(struct trial *t)
{
    change_owner(t, volume_of(t, C), DIRECTORIES + draw(t, NAMES - DIRECTORIES));
}

static void show_view_without_c(struct trial *t)
{
    glimpses_set_peers(volume_of(t, A)->glimpses, &(struct dlm_node){B + 1, 1}, 1);
}

static void visit_briefly(struct trial *t)
{
    if (t->call_count != 600)
        return;
    show_view_without_c(t);
    for (unsigned i = 0; i < 20; i++)
        change_owner_on_c(t);
    CHECK(journal_checkpoint(volume_of(t, C)->journal) == 0); // as its unmount would
    show_view_without_c(t);
}

static void test_counts_again_if_a_node_joins_and_leaves(void **state)
{
    (void)state;
    struct trial *t = trial_new_populated(1, visit_briefly);
    show_view_without_c(t);
    struct trial measured = finish(t, 0);
    assert_in_range(measured.all.reads, 2 * NAMES, 3 * NAMES);
    assert_in_range(measured.frozen.reads, 1, NAMES / 2);
}

static void overflow_record(struct trial *t)
{
    for (uint64_t i = 0; t->call_count == 100 && i <= QUOTA_WATCH_ADDRESSES_MAX; i++)
        quota_watch_note_written(volume_of(t, C)->quota, i);
}

static void test_counts_again_if_a_record_overflows(void **state)
{
    (void)state;
    struct trial measured = finish(trial_new_populated(1, overflow_record), 0);
    assert_in_range(measured.all.reads, 2 * NAMES, 3 * NAMES);
    assert_in_range(measured.frozen.reads, 1, NAMES / 2);
}

static void test_counts_under_the_freeze_beside_an_older_release(void **state)
{
    (void)state;
    struct trial *t = trial_new_populated(1, change_owner_on_c);
    show_view_without_c(t);
    text_copy(volume_of(t, A)->older_member, NODE_NAME_BYTES, "c");
    assert_in_range(finish(t, 0).frozen.reads, NAMES - DIRECTORIES, 2 * NAMES);
}

static void test_counts_under_the_freeze_if_a_node_declines(void **state)
{
    (void)state;
    struct trial *t = trial_new_populated(1, NULL);
    glimpses_serve(volume_of(t, C)->glimpses, NULL);
    assert_in_range(finish(t, 0).frozen.reads, NAMES - DIRECTORIES, 2 * NAMES);
}

static void note_queue_depth(struct trial *t)
{
    if (!freeze_is_under_way(volume_of(t, A)->freeze))
        t->depth_max = MAX(t->depth_max, sim_disk_in_flight(t->w->nodes[A].path));
}

static void test_leaves_the_lun_to_guests(void **state)
{
    (void)state;
    assert_in_range(finish(trial_new_populated(1, note_queue_depth), 0).depth_max, 1, 2);
}

static void freeze_on_b(struct trial *t)
{
    if (t->call_count == 100)
        CHECK(freeze_begin(volume_of(t, B)->freeze, 3000 * HANDOFF_MS) == 0);
}

static void test_outlasts_another_freeze(void **state)
{
    (void)state;
    struct trial measured = finish(trial_new_populated(1, freeze_on_b), 0);
    assert_in_range(measured.all.ns, 3000 * HANDOFF_MS, 5000 * HANDOFF_MS);
    assert_in_range(measured.all.reads, NAMES, 2 * NAMES - 1);
}

static void cancel_soon(struct trial *t)
{
    if (t->call_count == 100)
        CHECK(quota_cancel_switch(volume_of(t, A)->quota));
}

static void test_can_be_canceled(void **state)
{
    (void)state;
    struct trial measured = finish(trial_new_populated(1, cancel_soon), -ECANCELED);
    assert_in_range(measured.all.ns, 0, 150 * HANDOFF_MS);
    assert_int_equal(measured.frozen.ns, 0);
}

static void test_refuses_more_files_than_its_memory_holds(void **state)
{
    (void)state;
    struct trial *t = trial_new_populated(1, NULL);
    volume_of(t, A)->options.cache_bytes = (uint64_t)NAMES / 2 * QUOTA_COUNT_BLOCK_BYTES;
    struct trial measured = finish(t, -E2BIG);
    assert_in_range(measured.status.counted, 1, NAMES / 2);
    assert_int_equal(measured.frozen.ns, 0);
}

static unsigned warning_count;

static void count_warnings(struct log *log, enum log_level level, int code, const char *line)
{
    (void)log, (void)code, (void)line;
    warning_count += level <= LOG_LEVEL_WARNING;
}

static void turn_on_at_b(struct trial *t)
{
    if (t->call_count == 0)
        CHECK(quota_switch(volume_of(t, B)->quota, true) == 0);
}

static void test_does_not_warn_if_another_node_was_faster(void **state)
{
    (void)state;
    struct trial *t = trial_new_populated(1, turn_on_at_b);
    *volume_of(t, A)->log = (struct log){LOG_LEVEL_WARNING, count_warnings};
    finish(t, -EALREADY);
    assert_int_equal(warning_count, 0);
}

static void add_slot_on_b(void *argument)
{
    TEXT(why, 200);
    CHECK(volume_add_slots(volume_of(argument, B), HANDOFF_NODES + 1, &why) == 0);
}

// The count asks for LOCK_SUPERBLOCK before A loses it to B, and so gets it before A's own reread.
static void change_superblock_first(struct trial *t)
{
    if (t->call_count > 0)
        return;
    struct cluster_lock *lock = cluster_lock_get(volume_of(t, A)->locks, lock_name_superblock());
    CHECK(cluster_lock_acquire(lock, LOCK_SHARED, 0) == 0);
    coroutine_start(t->w->world.scheduler, "add a slot", add_slot_on_b, t);
    handoff_sleep(t->w, 2000 * HANDOFF_MS);
    cluster_lock_release(lock, LOCK_SHARED);
    cluster_lock_put(lock);
}

static void test_includes_a_slot_that_was_just_added(void **state)
{
    (void)state;
    finish(trial_new_populated(1, change_superblock_first), 0);
}

static void stop_during_count(void *argument)
{
    struct trial *t = argument;
    CHECK(quota_switch(volume_of(t, A)->quota, true) == 0);
    handoff_sleep(t->w, 200 * HANDOFF_MS);
    CHECK(is_turning_on(t));
    struct handoff_costs before = handoff_costs_now(t->w);
    quota_stop(volume_of(t, A)->quota);
    t->all = handoff_costs_since(t->w, before);
    CHECK(!is_turning_on(t));
}

static void test_gives_way_to_an_unmount(void **state)
{
    (void)state;
    for (unsigned is_c_silent = 0; is_c_silent < 2; is_c_silent++) {
        struct trial *t = trial_new_populated(1, NULL);
        t->w->nodes[C].link_free_ns[A] = t->w->world.now_ns + is_c_silent * 5000 * HANDOFF_MS;
        ring2_run(&t->w->world, stop_during_count, t);
        assert_int_equal(t->status.ended, -ECANCELED);
        assert_in_range(t->all.ns, 0, 30 * HANDOFF_MS);
        assert_true(handoff_world_free(t->w));
        free(t);
    }
}

// Directory 1 is freed before it is written again, and so still lists 2, which lists 1.
static void count_deleted_directories(void *argument)
{
    struct trial *t = argument;
    struct volume *volume = volume_of(t, A);
    struct quota_count *count = quota_count_new(volume, go_on, NULL);
    create(t, volume, 1, 0);
    create(t, volume, 2, 1);
    CHECK(journal_checkpoint(volume->journal) == 0 && quota_count_read(count, 1) == 0);
    move(t, volume, 2, 0);
    move(t, volume, 1, 2);
    quota_count_note_written(count, t->entries[2].inode);
    CHECK(journal_checkpoint(volume->journal) == 0 && quota_count_read(count, 1) == 0);
    remove_name(t, volume, 1);
    remove_name(t, volume, 2);
    quota_count_note_written(count, t->entries[0].inode);
    CHECK(freeze_hold(volume->freeze) == 0);
    t->status.ended = quota_count_finish(count, SIZE_MAX);
    freeze_let_go(volume->freeze);
    quota_count_free(count);
}

static void test_refuses_a_cycle_of_deleted_directories(void **state)
{
    (void)state;
    struct trial *t = trial_new(1);
    ring2_run(&t->w->world, count_deleted_directories, t);
    assert_int_equal(t->status.ended, -ESTALE);
    assert_true(handoff_world_free(t->w));
    free(t);
}

static int run_unit_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sums_are_exact_while_all_nodes_change),
        cmocka_unit_test(test_freeze_does_not_grow_with_the_files),
        cmocka_unit_test(test_leaves_a_large_find_until_after_the_thaw),
        cmocka_unit_test(test_counts_again_if_a_node_joins_and_leaves),
        cmocka_unit_test(test_counts_again_if_a_record_overflows),
        cmocka_unit_test(test_counts_under_the_freeze_beside_an_older_release),
        cmocka_unit_test(test_counts_under_the_freeze_if_a_node_declines),
        cmocka_unit_test(test_leaves_the_lun_to_guests),
        cmocka_unit_test(test_outlasts_another_freeze),
        cmocka_unit_test(test_can_be_canceled),
        cmocka_unit_test(test_refuses_more_files_than_its_memory_holds),
        cmocka_unit_test(test_does_not_warn_if_another_node_was_faster),
        cmocka_unit_test(test_includes_a_slot_that_was_just_added),
        cmocka_unit_test(test_gives_way_to_an_unmount),
        cmocka_unit_test(test_refuses_a_cycle_of_deleted_directories),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

int main(int argc, char **argv)
{
    return unit_hunt_main("count of quotas", "recount_", argc, argv);
}

// SPDX-License-Identifier: Apache-2.0
// Changes of names and attributes outlive the worker without a commit (rule 155). Seeded requests
// run until the worker is killed, at any write to the LUN. The next worker must have the tree that
// the same requests make on a volume whose worker lives. SEEDS sets the number of runs.
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/memory.h"
#include "base/random.h"
#include "base/text.h"
#include "fs/changes/change.h"
#include "fs/changes/change_repeat.h"
#include "fs/files/open_inode.h"
#include "fs/operations/resume.h"
#include "fs/volume/volume.h"
#include "tests/sim/mutation/unit_hunt.h"
#include "tests/unit/fs/operation_world.h"

enum { STEPS_MAX = 70, SEEDS_DEFAULT = 150, FILES = 2, TREE_BYTES = 8192, OLD_SECONDS = 1000 };
enum { WRITE_BYTES_MAX = 20000, FILE_BYTES_MAX = STEPS_MAX * WRITE_BYTES_MAX };

static const char *const names[] = {"a", "b", "c", "d"};
enum { NAMES = sizeof(names) / sizeof(names[0]) };

struct host {
    struct operation_world *w;
    struct random random;
    struct intent_log *log, *left_log; // the second as the kill has left it
    struct open_file *files[FILES];
    uint64_t sizes[FILES];
    unsigned step_count, answered_count;
    unsigned writes_left; // until the kill; 0: it comes after the last step
    unsigned commit_count;
    bool is_killed, was_in_request;
    size_t torn_offset, torn_bytes; // of a write that was not answered: any of it may be there
    struct change_repetition repeated;
    char tree[TREE_BYTES];
};

static uint64_t draw(struct host *host, uint64_t below)
{
    return random_below(&host->random, below);
}

// --- requests ------------------------------------------------------------------------------------

static uint64_t inode_of(const struct host *host, uint64_t parent, const char *name, mode_t type)
{
    struct attributes found;
    bool is_there = operation_lookup(host->w->volume, parent, name, &found) == 0;
    return is_there && (type == 0 || (found.stat.st_mode & S_IFMT) == type) ? found.inode : 0;
}

static uint64_t draw_parent(struct host *host)
{
    const char *name = names[draw(host, NAMES)];
    return inode_of(host, host->w->root, name, S_IFDIR) ?: host->w->root;
}

static int run_change(const struct host *host, struct change_request change)
{
    change.of.who = test_user;
    return change_run(host->w->volume, &change, &(struct change_result){.open_flags = -1});
}

static void close_file(struct host *host, unsigned index)
{
    if (host->files[index] != NULL)
        operation_release(host->w->volume, host->files[index]);
    host->files[index] = NULL;
}

// As open(2) with O_CREAT and O_TRUNC.
static void open_file(struct host *host, unsigned index, uint64_t parent, const char *name)
{
    struct volume *volume = host->w->volume;
    struct change_result made = {.open_flags = O_RDWR | O_EXCL};
    const uint64_t old = inode_of(host, parent, name, S_IFREG);
    const struct change_request create = {
        .of = {.kind = CHANGE_CREATE, .parent = parent, .wanted = {.stat = {.st_mode = 0644}}},
        .name = name};
    int result = old != 0 ? change_set_attributes(volume, old, &(struct attributes){}, SET_SIZE,
                                                  &made.attributes)
                          : change_run(volume, &create, &made);
    if (result != 0 || (old != 0 && operation_open(volume, old, O_RDWR, &made.file) != 0))
        return;
    made.file->records_writes = made.file->holds_appends = true;
    host->files[index] = made.file;
    host->sizes[index] = 0;
}

static void write_file(struct host *host, unsigned index)
{
    static uint8_t bytes[WRITE_BYTES_MAX];
    struct open_file *file = host->files[index];
    const size_t length = 1 + draw(host, draw(host, 2) == 0 ? 500 : WRITE_BYTES_MAX);
    const uint64_t offset =
        draw(host, 4) == 0 ? draw(host, host->sizes[index] + 1) : host->sizes[index];
    memset(bytes, (int)(1 + draw(host, 255)), length);
    operation_write(host->w->volume, file, offset, bytes, length);
    host->sizes[index] = offset + length;
    if (host->is_killed)
        host->torn_offset = offset, host->torn_bytes = length;
    assert_false(file->lacks_record);
}

static void use_file(struct host *host, uint64_t parent, const char *name)
{
    const unsigned index = (unsigned)draw(host, FILES);
    const struct attributes old = {.stat = {.st_mtim = {(time_t)draw(host, OLD_SECONDS), 0}}};
    const uint64_t choice = draw(host, 6);
    if (host->files[index] == NULL)
        open_file(host, index, parent, name);
    else if (choice == 0)
        close_file(host, index);
    else if (choice == 1)
        change_set_attributes(host->w->volume, host->files[index]->inode->number, &old, SET_MTIME,
                              &(struct attributes){});
    else
        write_file(host, index);
}

static void change_inode(struct host *host, uint64_t inode)
{
    const uint8_t value = (uint8_t)draw(host, 256);
    struct change_request change = {
        .of = {.inode = inode, .wanted = {.stat = {.st_mode = 0700 | value % 64}}}};
    change.of.kind = CHANGE_SET_ATTRIBUTES + (unsigned)draw(host, 3);
    if (change.of.kind == CHANGE_SET_ATTRIBUTES)
        change.of.flags = SET_MODE;
    else
        change = (struct change_request){
            .of = change.of, .name = "user.note", .data = &value, .data_bytes = 1};
    if (inode != 0)
        run_change(host, change);
}

static void commit(void *argument)
{
    struct host *host = argument;
    operation_sync_closed_files(host->w->volume);
    host->commit_count--;
}

static void send_request(struct host *host)
{
    static const enum change_kind kinds[] = {
        CHANGE_MAKE_DIRECTORY,   CHANGE_SYMLINK, CHANGE_LINK,   CHANGE_UNLINK,
        CHANGE_REMOVE_DIRECTORY, CHANGE_RENAME,  CHANGE_RENAME, CHANGE_RENAME};
    const uint64_t parent = draw_parent(host), other = draw_parent(host), choice = draw(host, 22);
    const char *name = names[draw(host, NAMES)], *second = names[draw(host, NAMES)];
    struct change_request change = {.of = {.parent = parent, .wanted = {.stat = {.st_mode = 0755}}},
                                    .name = name};
    if (choice >= 20) {
        host->commit_count++;
        coroutine_start(host->w->scheduler, "commit", commit, host);
    } else if (choice >= 11) {
        use_file(host, parent, name);
    } else if (choice >= 8) {
        change_inode(host, inode_of(host, parent, name, 0));
    } else {
        change.of.kind = kinds[choice];
        change.of.new_parent = change.of.kind == CHANGE_RENAME ? other : 0;
        change.of.inode =
            change.of.kind == CHANGE_LINK ? inode_of(host, other, second, S_IFREG) : 0;
        change.second_name =
            change.of.kind == CHANGE_RENAME || change.of.kind == CHANGE_SYMLINK ? second : NULL;
        if (change.of.kind != CHANGE_LINK || change.of.inode != 0)
            run_change(host, change);
    }
}

// --- the tree ------------------------------------------------------------------------------------

static void describe_file(const struct host *host, const struct attributes *file, struct text *tree)
{
    CLEANUP_FREE uint8_t *content = memory_new(FILE_BYTES_MAX);
    ssize_t bytes = operation_read_whole(host->w->volume, file->inode, content, FILE_BYTES_MAX);
    assert_true(bytes >= 0);
    memset(content + host->torn_offset, 0, host->torn_bytes);
    text_add(tree, " %zd bytes %08x, mtime %lld", bytes, crc32c(0, content, (size_t)bytes),
             file->stat.st_mtim.tv_sec < OLD_SECONDS ? (long long)file->stat.st_mtim.tv_sec : -1);
}

// NOLINTNEXTLINE(misc-no-recursion): a request nests one directory at most
static void describe(const struct host *host, uint64_t directory, struct text *tree)
{
    for (unsigned i = 0; i < NAMES; i++) {
        struct attributes found;
        uint8_t note = 0;
        if (operation_lookup(host->w->volume, directory, names[i], &found) != 0)
            continue;
        operation_get_xattr(host->w->volume, found.inode, "user.note", &note, 1);
        text_add(tree, "(%s %o %u links, note %u", names[i], found.stat.st_mode,
                 (unsigned)found.stat.st_nlink, note);
        if (S_ISREG(found.stat.st_mode))
            describe_file(host, &found, tree);
        if (S_ISDIR(found.stat.st_mode))
            describe(host, found.inode, tree);
        text_add(tree, ")");
    }
}

static void note_tree(void *argument)
{
    struct host *host = argument;
    struct text tree;
    text_init(&tree, host->tree, sizeof(host->tree));
    describe(host, host->w->root, &tree);
}

// --- workers -------------------------------------------------------------------------------------

static void kill_worker(struct host *host)
{
    host->is_killed = true;
    memcpy(host->left_log, host->log, offsetof(struct intent_log, bytes) + host->log->capacity);
    sim_disk_stop(host->w->node.path);
}

static void count_write(void *context, const struct sim_disk_write *)
{
    struct host *host = context;
    if (!host->is_killed && host->writes_left > 0 && --host->writes_left == 0)
        kill_worker(host);
}

static void serve(void *argument)
{
    struct host *host = argument;
    while (!host->is_killed && host->answered_count < host->step_count) {
        send_request(host);
        host->was_in_request = host->is_killed;
        host->answered_count += !host->is_killed;
        if (!host->is_killed)
            environment_sleep(host->w->volume->environment, 10000);
    }
}

static void close_files(void *argument)
{
    struct host *host = argument;
    for (unsigned i = 0; i < FILES; i++)
        close_file(host, i);
    while (host->commit_count > 0)
        environment_sleep(host->w->volume->environment, 10000);
}

static void crash(struct host *host)
{
    struct operation_world *w = host->w;
    if (!host->is_killed)
        kill_worker(host);
    w->node.spares_disk = true;
    ring2_crash(&w->node, close_files, host);
    assert_int_equal(ring2_mount(&w->node, 1, &w->world, w->disk, false), 0);
    w->volume = w->node.volume;
}

static void repeat(void *argument)
{
    struct host *host = argument;
    assert_int_equal(change_repeat_all(host->w->volume, host->left_log, &host->repeated), 0);
}

static struct host *host_new(uint64_t seed)
{
    struct host *host = memory_new(sizeof(*host));
    operation_world_setup((void **)&host->w);
    random_init(&host->random, seed);
    host->log = block_buffer_new_unfilled(sizeof(*host->log));
    host->left_log = block_buffer_new_unfilled(sizeof(*host->log));
    operation_begin_intent_log(host->w->volume, host->log);
    return host;
}

static void host_free(struct host *host)
{
    ring2_run(&host->w->world, close_files, host);
    operation_world_teardown((void **)&host->w);
    free(host->log);
    free(host->left_log);
    free(host);
}

// Whether the tree is that after the answered requests, or after the one in progress.
static bool is_as_answered(const struct host *killed, uint64_t seed)
{
    struct host *living = host_new(seed);
    bool is_same = false;
    living->torn_offset = killed->torn_offset;
    living->torn_bytes = killed->torn_bytes;
    for (unsigned more = 0; more <= killed->was_in_request && !is_same; more++) {
        living->step_count = killed->answered_count + more;
        ring2_run(&living->w->world, serve, living);
        ring2_run(&living->w->world, note_tree, living);
        is_same = strcmp(living->tree, killed->tree) == 0;
    }
    if (!is_same)
        print_error("answered: %s\nfound:    %s\n", living->tree, killed->tree);
    host_free(living);
    return is_same;
}

static void test_each_answered_change_outlives_the_worker(void **)
{
    const char *wish = getenv("SEEDS");
    const uint64_t seeds = wish != NULL ? strtoull(wish, NULL, 10) : SEEDS_DEFAULT;
    uint64_t repeated_count = 0;
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        struct host *host = host_new(seed);
        host->step_count = 10 + seed * 7 % (STEPS_MAX - 10);
        host->writes_left = seed % 3 == 0 ? 0 : 1 + seed / 3 % 16;
        sim_disk_set_hook(host->w->disk, count_write, host);
        ring2_run(&host->w->world, serve, host);
        crash(host);
        ring2_run(&host->w->world, repeat, host);
        ring2_run(&host->w->world, note_tree, host);
        if (!is_as_answered(host, seed) || host->repeated.lost_count > 0)
            fail_msg("seed %llu: %s (%u in all)", (unsigned long long)seed,
                     host->w->node.log.first_error, host->repeated.lost_count);
        repeated_count += host->repeated.repeated_count;
        host_free(host);
    }
    assert_true(repeated_count > seeds);
}

// --- another node in between ---------------------------------------------------------------------

static void create(const struct host *host, const char *name, mode_t mode)
{
    const struct change_request change = {.of = {.kind = CHANGE_CREATE,
                                                 .parent = host->w->root,
                                                 .wanted = {.stat = {.st_mode = mode}}},
                                          .name = name};
    assert_int_equal(run_change(host, change), 0);
}

static void set_mode(const struct host *host, const char *name, mode_t mode)
{
    struct attributes wanted = {.stat = {.st_mode = mode}};
    assert_int_equal(change_set_attributes(host->w->volume, inode_of(host, host->w->root, name, 0),
                                           &wanted, SET_MODE, &wanted),
                     0);
}

static void move(const struct host *host, const char *from, const char *to)
{
    const uint64_t root = host->w->root;
    const struct change_request change = {
        .of = {.kind = CHANGE_RENAME, .parent = root, .new_parent = root},
        .name = from,
        .second_name = to};
    assert_int_equal(run_change(host, change), 0);
}

static void set_size(const struct host *host, const char *name, off_t size)
{
    struct attributes wanted = {.stat = {.st_size = size}};
    assert_int_equal(change_set_attributes(host->w->volume, inode_of(host, host->w->root, name, 0),
                                           &wanted, SET_SIZE, &wanted),
                     0);
}

static void make_a_and_b(void *argument)
{
    struct host *host = argument;
    create(host, "a", 0600);
    create(host, "b", 0600);
    set_size(host, "b", 9);
    assert_int_equal(operation_sync_volume(host->w->volume), 0);
}

static void change_a_then_create(void *argument)
{
    set_mode(argument, "a", 0601);
    create(argument, "d", 0603);
}

static void create_then_move(void *argument)
{
    create(argument, "d", 0603);
    move(argument, "b", "c");
}

static void create_and_start_the_commit(void *argument)
{
    struct host *host = argument;
    create(host, "d", 0603);
    sim_disk_stop(host->w->node.path);
    host->commit_count++;
    coroutine_start(host->w->scheduler, "commit", commit, host);
    while (host->log->progress.started_ticket == host->log->progress.durable_ticket)
        environment_sleep(host->w->volume->environment, 1000);
}

static void act_as_another_node(void *argument)
{
    struct host *host = argument;
    set_mode(host, "a", 0677);
    create(host, "c", 0677);
    assert_int_equal(operation_sync_volume(host->w->volume), 0);
}

// `change` runs, the worker dies, and `in_between` runs before the repetition. The tree then
// matches the pattern.
static void expect_outcome(void (*change)(void *), void (*in_between)(void *), unsigned lost_count,
                           const char *tree)
{
    struct host *host = host_new(1);
    ring2_run(&host->w->world, make_a_and_b, host);
    ring2_run(&host->w->world, change, host);
    crash(host);
    if (in_between != NULL)
        ring2_run(&host->w->world, in_between, host);
    ring2_run(&host->w->world, repeat, host);
    ring2_run(&host->w->world, note_tree, host);
    if (fnmatch(tree, host->tree, 0) != 0)
        fail_msg("%s", host->tree);
    assert_int_equal(host->repeated.lost_count, lost_count);
    assert_int_equal(host->w->node.log.error_count, lost_count);
    assert_int_equal(lost_writes_take_any(volume_lost_writes(host->w->volume)), lost_count > 0);
    host->w->node.log.error_count = 0;
    host_free(host);
}

static void test_the_changes_of_another_node_stay(void **)
{
    expect_outcome(change_a_then_create, act_as_another_node, 2,
                   "(a 100677*(b *(c 100677 1 links, note 0 0 bytes 00000000, mtime -1)");
    expect_outcome(create_then_move, act_as_another_node, 1, "*(b *(c 100677*(d 100603*");
}

static void change_b_then_move(void *argument)
{
    set_mode(argument, "b", 0601);
    move(argument, "b", "c");
    create(argument, "d", 0603);
}

static void move_over_b(void *argument)
{
    move(argument, "a", "b");
}

static void grow_b(void *argument)
{
    struct host *host = argument;
    set_size(host, "b", 20);
    assert_int_equal(operation_sync_volume(host->w->volume), 0);
}

static void lose_a_lock(void *argument)
{
    ((struct host *)argument)->left_log->has_lost_lock = true;
}

static void test_only_what_would_undo_another_node_is_given_up(void **)
{
    expect_outcome(change_b_then_move, grow_b, 0, "(a *(c 100601 * 20 bytes*(d 100603*");
    expect_outcome(move_over_b, grow_b, 1, "(a *(b * 20 bytes*");
    expect_outcome(change_b_then_move, lose_a_lock, 3, "(a *(b 100600*");
}

static void test_a_commit_of_unknown_outcome_is_reported(void **)
{
    expect_outcome(create_and_start_the_commit, act_as_another_node, 1, "*(c 100677*");
}

static void damage_a_record(void *argument)
{
    struct host *host = argument;
    uint64_t position = host->left_log->tail;
    intent_log_next(host->left_log, &position);
    host->left_log->bytes[position % host->left_log->capacity] ^= 1;
}

static void test_a_record_that_cannot_be_read_is_reported(void **)
{
    expect_outcome(create_then_move, damage_a_record, 1, "(a 100600*(b *");
}

// --- changes without a record --------------------------------------------------------------------

static void cut_b(void *argument)
{
    struct host *host = argument;
    set_size(host, "b", 0);
    assert_true(host->log->progress.durable_ticket > 1);
}

static void replace_through_a_mapping(void *argument)
{
    struct host *host = argument;
    static const uint8_t page[BLOCK_BYTES] = {1};
    open_file(host, 0, host->w->root, "c");
    set_size(host, "c", 100 * BLOCK_BYTES);
    assert_int_equal(operation_write_pages(host->w->volume, host->files[0], 0, page, sizeof(page)),
                     sizeof(page));
    move(host, "c", "b");
}

static void expect_the_page(void *argument)
{
    struct host *host = argument;
    CLEANUP_FREE uint8_t *content = memory_new(FILE_BYTES_MAX);
    const uint64_t inode = inode_of(host, host->w->root, "c", S_IFREG);
    assert_true(operation_read_whole(host->w->volume, inode, content, FILE_BYTES_MAX) > 0);
    assert_int_equal(content[0], 1);
}

static void test_what_cannot_be_repeated_is_durable_first(void **)
{
    expect_outcome(cut_b, NULL, 0, "*(b * 0 bytes*");
    expect_outcome(replace_through_a_mapping, expect_the_page, 0, "*(b * 409600 bytes*");
}

// A write that is in no transaction keeps all later records from ending.
static void change_more_than_fits(void *argument)
{
    struct host *host = argument;
    open_file(host, 0, host->w->root, "a");
    assert_int_equal(operation_write(host->w->volume, host->files[0], BLOCK_BYTES, "x", 1), 1);
    create(host, "b", 0600);
    for (unsigned count = 0; count < INTENT_LOG_BYTES_MIN / sizeof(struct change_record); count++)
        set_mode(host, "b", 0600);
    create(host, "c", 0600);
    kill_worker(host);
}

static void test_a_change_without_a_record_is_committed(void **)
{
    struct host *host = host_new(1);
    ring2_run(&host->w->world, change_more_than_fits, host);
    crash(host);
    ring2_run(&host->w->world, note_tree, host);
    assert_non_null(strstr(host->tree, "(c "));
    host_free(host);
}

static int run_unit_tests(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_changes_of_another_node_stay),
        cmocka_unit_test(test_only_what_would_undo_another_node_is_given_up),
        cmocka_unit_test(test_a_commit_of_unknown_outcome_is_reported),
        cmocka_unit_test(test_a_record_that_cannot_be_read_is_reported),
        cmocka_unit_test(test_what_cannot_be_repeated_is_durable_first),
        cmocka_unit_test(test_a_change_without_a_record_is_committed),
        cmocka_unit_test(test_each_answered_change_outlives_the_worker),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

int main(int argc, char **argv)
{
    return unit_hunt_main("repeated changes", "repeat_", argc, argv);
}

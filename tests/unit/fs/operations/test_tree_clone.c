// SPDX-License-Identifier: Apache-2.0
// Rule 160: the clone of a tree is of one instant, whatever changes the tree meanwhile.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "fs/locks/lock_set.h"
#include "fs/locks/lock_types.h"
#include "fs/operations/tree/tree_clone.h"
#include "fs/volume/volume.h"
#include "tests/unit/fs/operation_world.h"

enum { MAILS = 100, CLONES = 6 };

struct site {
    struct operation_world *w;
    uint64_t top, folders[2];
    uint64_t used_bytes;
    unsigned turns;
    bool must_end, has_ended;
};

static uint64_t make_directory(struct site *site, uint64_t parent, const char *name)
{
    struct attributes made;
    assert_int_equal(
        operation_make_directory(site->w->volume, parent, name, 0750, &test_user, &made), 0);
    return made.inode;
}

static uint64_t make_regular(struct site *site, uint64_t parent, const char *name)
{
    struct attributes made;
    assert_int_equal(operation_create(site->w->volume, parent, name, S_IFREG | 0640, 0, &test_user,
                                      -1, &made, NULL),
                     0);
    return made.inode;
}

// 0 if there is none.
static uint64_t find(struct site *site, uint64_t parent, const char *name)
{
    struct attributes found;
    int result = operation_lookup(site->w->volume, parent, name, &found);
    assert_true(result == 0 || result == -ENOENT);
    return result == 0 ? found.inode : 0;
}

static void set_size(struct site *site, uint64_t inode, off_t size)
{
    struct attributes wanted = {.stat.st_size = size}, now;
    assert_int_equal(operation_set_attributes(site->w->volume, inode, &wanted, SET_SIZE, &now), 0);
}

static off_t size_of(struct site *site, uint64_t inode)
{
    struct attributes now;
    assert_int_equal(operation_get_attributes(site->w->volume, inode, &now), 0);
    return now.stat.st_size;
}

static struct site make_site(struct operation_world *w)
{
    struct site site = {.w = w};
    char name[16];
    site.top = make_directory(&site, w->root, "site");
    site.folders[0] = make_directory(&site, site.top, "new");
    site.folders[1] = make_directory(&site, site.top, "cur");
    make_regular(&site, site.top, "database");
    for (unsigned i = 0; i < MAILS; i++) {
        snprintf(name, sizeof(name), "%u", i);
        make_regular(&site, site.folders[0], name);
    }
    return site;
}

static int clone_site(struct site *site, uint64_t to, uint64_t memory_bytes_max)
{
    struct tree_clone_request request = {.from = site->top,
                                         .to = to,
                                         .is_verbatim = true,
                                         .used_bytes = &site->used_bytes,
                                         .memory_bytes_max = memory_bytes_max};
    int result = operation_clone_tree(site->w->volume, &request);
    assert_int_equal(site->used_bytes, 0);
    return result;
}

static void wait_for_end(struct site *site)
{
    site->must_end = true;
    while (!site->has_ended)
        environment_sleep(site->w->volume->environment, 100000);
}

// The database has an odd size only while its journal exists.
static void keep_changing(void *argument)
{
    struct site *site = argument;
    struct volume *volume = site->w->volume;
    uint64_t database = find(site, site->top, "database");
    for (char name[16]; !site->must_end; site->turns++) {
        unsigned from = site->turns / MAILS % 2;
        snprintf(name, sizeof(name), "%u", site->turns % MAILS);
        make_regular(site, site->top, "journal");
        set_size(site, database, 1);
        coroutine_pause(site->w->scheduler);
        assert_int_equal(
            operation_rename(volume, site->folders[from], name, site->folders[!from], name, 0), 0);
        set_size(site, database, 2);
        assert_int_equal(operation_unlink(volume, site->top, "journal"), 0);
        coroutine_pause(site->w->scheduler);
    }
    site->has_ended = true;
}

static void check_copy(struct site *site, uint64_t copy)
{
    uint64_t new = find(site, copy, "new"), cur = find(site, copy, "cur");
    bool has_journal = find(site, copy, "journal") != 0;
    char name[16];
    for (unsigned i = 0; i < MAILS; i++) {
        snprintf(name, sizeof(name), "%u", i);
        assert_int_equal((find(site, new, name) != 0) + (find(site, cur, name) != 0), 1);
    }
    assert_true(has_journal || size_of(site, find(site, copy, "database")) != 1);
    assert_int_equal(size_of(site, copy), 3 + has_journal); // no spare is left
}

static void cloning_a_busy_tree(void *argument)
{
    struct site site = make_site(argument);
    uint64_t copies[CLONES];
    coroutine_start(site.w->scheduler, "pod", keep_changing, &site);
    for (unsigned i = 0; i < CLONES; i++) {
        copies[i] = make_directory(&site, site.w->root, (char[]){(char)('a' + i), '\0'});
        assert_int_equal(clone_site(&site, copies[i], UINT64_MAX), 0);
    }
    wait_for_end(&site);
    assert_true(site.turns > CLONES);
    for (unsigned i = 0; i < CLONES; i++)
        check_copy(&site, copies[i]);
}

static void test_a_busy_tree_is_cloned_at_one_instant(void **state)
{
    operation_world_run(*state, cloning_a_busy_tree);
}

static void lock_into(struct site *site, struct lock_set *set, uint64_t inode)
{
    lock_set_add(set, lock_name_inode(inode), LOCK_EXCLUSIVE);
    assert_int_equal(lock_set_acquire(set, site->w->volume), 0);
}

// The clone waits for its first lock. Meanwhile a file enters the tree, and
// its holder then waits for an inode that the clone has locked.
static void cross_the_clone(void *argument)
{
    struct site *site = argument;
    struct volume *volume = site->w->volume;
    uint64_t early = find(site, site->w->root, "early");
    uint64_t database = find(site, site->top, "database");
    LOCK_SET(delay);
    LOCK_SET(file);
    LOCK_SET(folder);
    lock_set_add(&delay, lock_name_inode(find(site, site->top, "first")), LOCK_SHARED);
    assert_int_equal(lock_set_acquire(&delay, volume), 0);
    environment_sleep(volume->environment, 10000000000);
    assert_int_equal(operation_rename(volume, site->w->root, "early", site->top, "early", 0), 0);
    lock_into(site, &file, early);
    lock_set_release(&delay);
    environment_sleep(volume->environment, 20000000);
    lock_into(site, &folder, database);
    lock_set_release(&folder);
    lock_set_release(&file);
    site->has_ended = true;
}

static void meeting_a_holder(void *argument)
{
    struct operation_world *w = argument;
    struct site site = {.w = w};
    make_regular(&site, w->root, "first");
    make_regular(&site, w->root, "early");
    site = make_site(w);
    assert_int_equal(operation_rename(w->volume, w->root, "first", site.top, "first", 0), 0);
    assert_true(find(&site, site.top, "first") < site.top);
    uint64_t copy = make_directory(&site, w->root, "copy");
    coroutine_start(w->scheduler, "holder", cross_the_clone, &site);
    assert_int_equal(clone_site(&site, copy, UINT64_MAX), 0);
    assert_true(site.has_ended);
    assert_int_not_equal(find(&site, copy, "early"), 0);
}

static void test_a_holder_of_a_new_file_is_let_through(void **state)
{
    operation_world_run(*state, meeting_a_holder);
}

// A directory's holder stalls. One with a lower number must stay usable meanwhile.
static void stall_in_a_folder(void *argument)
{
    struct site *site = argument;
    LOCK_SET(folder);
    LOCK_SET(top);
    uint64_t low = MIN(site->top, site->folders[1]), high = MAX(site->top, site->folders[1]);
    lock_set_add(&folder, lock_name_inode(high), LOCK_SHARED);
    assert_int_equal(lock_set_acquire(&folder, site->w->volume), 0);
    environment_sleep(site->w->volume->environment, 10000000000);
    top.flags = lock_patience(LOCK_PATIENCE_BRIEF);
    lock_into(site, &top, low);
    lock_set_release(&top);
    lock_set_release(&folder);
    site->has_ended = true;
}

static void meeting_a_stall(void *argument)
{
    struct site site = make_site(argument);
    uint64_t copy = make_directory(&site, site.w->root, "copy");
    coroutine_start(site.w->scheduler, "holder", stall_in_a_folder, &site);
    assert_int_equal(clone_site(&site, copy, UINT64_MAX), 0);
    assert_true(site.has_ended);
    check_copy(&site, copy);
}

static void test_nothing_is_held_while_a_lock_is_late(void **state)
{
    operation_world_run(*state, meeting_a_stall);
}

static void being_refused(void *argument)
{
    struct site site = make_site(argument);
    uint64_t copy = make_directory(&site, site.w->root, "copy");
    assert_int_equal(clone_site(&site, copy, MAILS * 100), -ENOMEM);
    assert_int_equal(clone_site(&site, site.top, UINT64_MAX), -EINVAL);
    assert_int_equal(clone_site(&site, find(&site, site.top, "database"), UINT64_MAX), -ENOTDIR);
    make_regular(&site, copy, "remains");
    assert_int_equal(clone_site(&site, copy, UINT64_MAX), -EAGAIN);
}

static void test_memory_and_target_are_checked(void **state)
{
    operation_world_run(*state, being_refused);
}

static int clone_plainly(struct site *site, const char *name)
{
    struct tree_clone_request request = {.from = site->top,
                                         .to = make_directory(site, site->w->root, name),
                                         .used_bytes = &site->used_bytes,
                                         .memory_bytes_max = UINT64_MAX};
    return operation_clone_tree(site->w->volume, &request);
}

static void meeting_a_foreign_link(void *argument)
{
    struct site site = make_site(argument);
    struct volume *volume = site.w->volume;
    uint64_t secret = make_regular(&site, site.w->root, "secret");
    struct attributes wanted = {.stat = {.st_uid = test_user.uid + 1, .st_mode = 0644}}, now;
    assert_int_equal(operation_link(volume, secret, site.folders[1], "link", &now), 0);
    assert_int_equal(clone_plainly(&site, "own"), 0);
    assert_int_equal(operation_set_attributes(volume, secret, &wanted, SET_UID, &now), 0);
    assert_int_equal(clone_plainly(&site, "foreign"), -EMLINK);
    assert_int_equal(clone_site(&site, make_directory(&site, site.w->root, "claim"), UINT64_MAX),
                     0);
    assert_int_equal(operation_set_attributes(volume, secret, &wanted, SET_MODE, &now), 0);
    assert_int_equal(clone_plainly(&site, "readable"), 0);
}

static void test_a_link_to_an_unreadable_file_is_refused(void **state)
{
    operation_world_run(*state, meeting_a_foreign_link);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        OPERATION_TEST(test_a_busy_tree_is_cloned_at_one_instant),
        OPERATION_TEST(test_a_holder_of_a_new_file_is_let_through),
        OPERATION_TEST(test_nothing_is_held_while_a_lock_is_late),
        OPERATION_TEST(test_memory_and_target_are_checked),
        OPERATION_TEST(test_a_link_to_an_unreadable_file_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

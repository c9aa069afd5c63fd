// SPDX-License-Identifier: Apache-2.0
// Paths through a user's directory, in a scratch tree:
//
//   secret (root, 0600)   public (root, 0644)   closed/ (root, 0700) with file (0644)
//   home/ (the user's) with own, sub/file, fifo and the links of each test
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/host/path_beneath.h"
#include "base/host/path_walk.h"

enum { USER = 61001 };

static char scratch[32];
static int home = -1;

static void make(const char *path, mode_t mode, uid_t owner)
{
    assert_int_equal(S_ISDIR(mode) ? mkdir(path, mode & ACCESSPERMS) : mknod(path, mode, 0), 0);
    if (geteuid() == 0)
        assert_int_equal(chown(path, owner, owner), 0);
}

static void make_link(const char *target, const char *path, uid_t owner)
{
    assert_int_equal(symlink(target, path), 0);
    if (geteuid() == 0)
        assert_int_equal(lchown(path, owner, owner), 0);
}

static int set_up(void **state)
{
    (void)state;
    umask(0);
    snprintf(scratch, sizeof(scratch), "/tmp/beneath.XXXXXX");
    assert_non_null(mkdtemp(scratch));
    assert_int_equal(chmod(scratch, 0755) | chdir(scratch), 0);
    make("secret", S_IFREG | 0600, 0);
    make("public", S_IFREG | 0644, 0);
    make("closed", S_IFDIR | 0700, 0);
    make("closed/file", S_IFREG | 0644, 0);
    make("home", S_IFDIR | 0755, USER);
    make("home/own", S_IFREG | 0600, USER);
    make("home/sub", S_IFDIR | 0755, USER);
    make("home/sub/file", S_IFREG | 0600, USER);
    make("home/fifo", S_IFIFO | 0600, USER);
    home = open("home", O_PATH | O_DIRECTORY | O_CLOEXEC);
    return 0;
}

static int tear_down(void **state)
{
    CLEANUP_CLOSE int parent = open("/tmp", O_PATH | O_DIRECTORY | O_CLOEXEC);
    (void)state;
    close(home);
    return chdir("/") | path_beneath_remove_tree(parent, strrchr(scratch, '/') + 1, NULL);
}

// 0 for a descriptor.
static int outcome(int result)
{
    if (result < 0)
        assert_int_equal(errno, -result);
    return result < 0 ? result : close(result);
}

static void needs_root(void)
{
    if (geteuid() != 0)
        skip();
}

static void test_only_regular_files_beneath_are_opened(void **state)
{
    (void)state;
    make_link("own", "home/link", USER);
    make_link("..", "home/up", USER);
    make_link("../made", "home/dangling", USER);
    assert_int_equal(outcome(path_beneath_open(home, "sub/../sub/file", O_RDWR, 0)), 0);
    assert_int_equal(outcome(path_beneath_open(home, "own", O_RDWR | O_CREAT, 0600)), 0);
    assert_int_equal(outcome(path_beneath_open(home, "new", O_RDWR | O_CREAT, 0600)), 0);
    assert_int_equal(outcome(path_beneath_open(home, "sub", O_RDONLY | O_DIRECTORY, 0)), 0);
    assert_int_equal(outcome(path_beneath_open(home, "../public", O_RDONLY, 0)), -EXDEV);
    assert_int_equal(outcome(path_beneath_open(home, scratch, O_RDONLY, 0)), -EXDEV);
    assert_int_equal(outcome(path_beneath_open(home, "link", O_RDONLY, 0)), -ELOOP);
    assert_int_equal(outcome(path_beneath_open(home, "up/public", O_RDONLY, 0)), -ELOOP);
    assert_int_equal(outcome(path_beneath_open(home, "dangling", O_RDWR | O_CREAT, 0600)), -ELOOP);
    assert_int_equal(outcome(path_beneath_open(home, "fifo", O_RDONLY, 0)), -ENXIO);
    assert_int_equal(outcome(path_beneath_open(home, "sub", O_RDONLY, 0)), -ENXIO);
    assert_int_equal(access("made", F_OK), -1);
}

static void test_a_hard_link_gives_no_access(void **state)
{
    (void)state;
    needs_root();
    assert_int_equal(link("secret", "home/secret") | link("public", "home/public"), 0);
    assert_int_equal(outcome(path_beneath_open(home, "secret", O_RDONLY, 0)), -EMLINK);
    assert_int_equal(outcome(path_named_open("home/secret", O_RDONLY, 0)), -EMLINK);
    assert_int_equal(outcome(path_beneath_open(home, "public", O_RDONLY, 0)), 0);
    assert_int_equal(outcome(path_beneath_open(home, "public", O_WRONLY, 0)), -EMLINK);
    assert_int_equal(outcome(path_named_open("secret", O_RDWR, 0)), 0);
}

static void test_a_users_link_gives_only_the_users_access(void **state)
{
    static const struct {
        const char *target;
        int flags, result;
    } cases[] = {
        {"own", O_RDWR, 0},
        {"../public", O_RDONLY, 0},
        {"../public", O_RDWR, -ENOLINK},
        {"../secret", O_RDONLY, -ENOLINK},
        {"../closed/file", O_RDONLY, -ENOLINK},
        {"../roots", O_RDONLY, -ENOLINK},
        {"/proc/self/cwd/public", O_RDONLY, -ENOLINK},
        {"fifo", O_RDONLY, -ENXIO},
        {"link", O_RDONLY, -ELOOP},
    };
    (void)state;
    needs_root();
    make_link("secret", "roots", 0);
    assert_int_equal(outcome(path_named_open("roots", O_RDWR, 0)), 0);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        make_link(cases[i].target, "home/link", USER);
        assert_int_equal(outcome(path_named_open("home/link", cases[i].flags, 0)), cases[i].result);
        assert_int_equal(path_named_unlink("home/link"), 0);
    }
    make_link("..", "home/up", USER);
    assert_int_equal(path_named_unlink("home/up/public"), -ENOLINK);
    assert_int_equal(path_named_mkdir("home/up/new", 0755), -ENOLINK);
    assert_int_equal(outcome(path_named_open("home/up/new", O_RDWR | O_CREAT, 0600)), -ENOLINK);
}

static void test_every_user_on_the_way_counts(void **state)
{
    (void)state;
    needs_root();
    make("closed/users", S_IFREG | 0600, USER);
    make("not-for-group", S_IFREG | 0604, 0);
    make("sticky", S_IFDIR | 0777, 0);
    make("sticky/file", S_IFREG | 0644, 0);
    assert_int_equal(chmod("sticky", 01777), 0);
    make_link("../closed", "home/closed", USER);
    make_link("..", "home/up", USER);
    make_link("home/own", "others", USER + 1);
    assert_int_equal(outcome(path_named_find("home/closed/users", R_OK)), -ENOLINK);
    assert_int_equal(outcome(path_named_find("home/closed/missing", R_OK)), -ENOLINK);
    assert_int_equal(outcome(path_named_find("home/up/not-for-group", R_OK)), -ENOLINK);
    assert_int_equal(outcome(path_named_find("home/up/others", R_OK)), -ENOLINK);
    assert_int_equal(outcome(path_named_find("home/up/sticky/file", R_OK)), 0);
    assert_int_equal(path_named_unlink("home/up/sticky/file"), -ENOLINK);
}

static void test_a_walk_ends_at_the_last_name(void **state)
{
    struct path_walk walk = {.folder = -1};
    int found = 0;
    (void)state;
    make_link("sub/new", "home/dangling", USER);
    assert_int_equal(path_walk_resolve(&walk, home, "dangling", true, &found), 0);
    assert_int_equal(found, -1);
    assert_string_equal(walk.name, "new");
    assert_int_equal(walk.owners.count, 1); // the link's
    assert_true(path_walk_ends_in(&walk, home, true));
    assert_false(path_walk_ends_in(&walk, home, false));
    close(walk.folder);
    assert_int_equal(path_walk_resolve(&walk, home, "/proc/version", true, NULL), -EXDEV);
    assert_int_equal(path_walk_resolve(&walk, home, "missing/new", false, NULL), -ENOENT);
    assert_int_equal(walk.folder, -1);
}

static void test_paths_resolve_as_with_realpath(void **state)
{
    static const char *const paths[] = {
        "/", ".", "home//sub/../own", "home/down/../own", "home/down/", "/proc/self/cwd/home"};
    char ours[PATH_MAX], expected[PATH_MAX];
    (void)state;
    make_link("sub", "home/down", USER);
    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        assert_int_equal(path_named_resolve(paths[i], R_OK, ours), 0);
        assert_string_equal(ours, realpath(paths[i], expected));
    }
    assert_int_equal(path_named_resolve("", R_OK, ours), -ENOENT);
    assert_int_equal(path_named_resolve("public/x", R_OK, ours), -ENOTDIR);
}

static void test_removal_follows_no_link(void **state)
{
    (void)state;
    make_link("../../closed", "home/sub/out", USER);
    assert_int_equal(path_beneath_remove_tree(home, "..", NULL), -EINVAL);
    assert_int_equal(path_beneath_remove_tree(home, "sub", NULL), 0);
    assert_int_equal(path_beneath_remove_tree(home, "sub", NULL), 0);
    assert_int_equal(access("home/sub", F_OK), -1);
    assert_int_equal(access("closed/file", F_OK), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_only_regular_files_beneath_are_opened),
        TEST(test_a_hard_link_gives_no_access),
        TEST(test_a_users_link_gives_only_the_users_access),
        TEST(test_every_user_on_the_way_counts),
        TEST(test_a_walk_ends_at_the_last_name),
        TEST(test_paths_resolve_as_with_realpath),
        TEST(test_removal_follows_no_link),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

// SPDX-License-Identifier: Apache-2.0
// The calls that file systems refuse in different ways are wrapped by the linker.
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/host/draft.h"
#include "base/host/path_beneath.h"
#include "base/text.h"

static struct {
    char path[32];
    int folder;
    bool lacks_unnamed, lacks_noreplace, lacks_links;
    unsigned syncs, failing_sync; // counted from 1
    bool had_name[3];             // at each of them
} world;

int __real_access(const char *path, int mode), __wrap_access(const char *path, int mode);
int __real_fsync(int file), __wrap_fsync(int file);
typedef int link_call(int from, const char *name, int to, const char *new_name, int flags);
link_call __real_renameat2, __wrap_renameat2, __real_linkat, __wrap_linkat;

static int refuse(int error)
{
    errno = error;
    return -1;
}

int __wrap_access(const char *path, int mode)
{
    return world.lacks_unnamed ? refuse(ENOENT) : __real_access(path, mode);
}

int __wrap_fsync(int file)
{
    if (__real_fsync(file) != 0)
        return -1;
    world.had_name[++world.syncs % 3] = __real_access("file", F_OK) == 0;
    return world.syncs == world.failing_sync ? refuse(EIO) : 0;
}

int __wrap_renameat2(int from, const char *name, int to, const char *new_name, int flags)
{
    return world.lacks_noreplace ? refuse(EINVAL)
                                 : __real_renameat2(from, name, to, new_name, flags);
}

int __wrap_linkat(int from, const char *name, int to, const char *new_name, int flags)
{
    return world.lacks_links ? refuse(EPERM) : __real_linkat(from, name, to, new_name, flags);
}

static int set_up(void **state)
{
    (void)state;
    memset(&world, 0, sizeof(world));
    text_copy(world.path, sizeof(world.path), "/tmp/test-draft-XXXXXX");
    if (mkdtemp(world.path) == NULL || chdir(world.path) != 0)
        return -1;
    world.folder = open(".", O_PATH);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    CLEANUP_CLOSE int parent = open("/tmp", O_RDONLY | O_DIRECTORY);
    close(world.folder);
    return path_beneath_remove_tree(parent, basename(world.path), NULL);
}

// The folder has nothing but "file" with this content, or with NULL nothing.
static void expect_only(const char *content)
{
    glob_t found;
    char bytes[16] = "";
    assert_int_equal(glob("*", GLOB_PERIOD, NULL, &found), 0);
    assert_int_equal(found.gl_pathc, content != NULL ? 3 : 2);
    globfree(&found);
    if (content == NULL)
        return;
    CLEANUP_CLOSE int file = open("file", O_RDONLY | O_NOFOLLOW);
    assert_true(read(file, bytes, sizeof(bytes) - 1) > 0);
    assert_string_equal(bytes, content);
}

static int publish(const char *content, bool replaces)
{
    struct draft draft;
    draft_init(&draft, world.folder, "new-", ".partial");
    CLEANUP_CLOSE int file = draft_open(&draft);
    assert_int_equal(draft.has_name, world.lacks_unnamed);
    assert_int_equal(draft_write(file, content, strlen(content)), 0);
    int result = draft_publish(&draft, file, "file", replaces);
    draft_discard(&draft);
    assert_true(result == 0 || errno == -result);
    return result;
}

static int replace(const char *content, const char *temporary)
{
    return draft_replace(world.folder, "file",
                         &(struct draft_content){content, strlen(content), 0644, temporary, false});
}

static void a_name_is_replaced_only_on_request_on_any_file_system(void **state)
{
    (void)state;
    for (int lacks = 0; lacks < 4; lacks++) {
        world.lacks_unnamed = lacks > 0;
        world.lacks_noreplace = lacks > 1;
        world.lacks_links = lacks > 2;
        assert_int_equal(publish("first", false), 0);
        assert_int_equal(publish("second", false), -EEXIST);
        expect_only("first");
        assert_int_equal(publish("third", true), 0);
        expect_only("third");
        unlink("file");
    }
}

static void the_content_is_flushed_before_the_name(void **state)
{
    (void)state;
    assert_int_equal(replace("first", NULL), 0);
    assert_int_equal(world.syncs, 2);
    assert_false(world.had_name[1]);
    assert_true(world.had_name[2]);
}

static void a_failed_flush_is_reported_and_leaves_no_draft(void **state)
{
    (void)state;
    world.failing_sync = 2;
    assert_int_equal(publish("first", false), -EIO);
    expect_only(NULL);
    assert_int_equal(replace("second", ".next"), 0);
    world.failing_sync = world.syncs + 1;
    assert_int_equal(replace("third", ".next"), -EIO);
    expect_only("second");
    world.failing_sync = world.syncs + 2;
    assert_int_equal(replace("fourth", ".next"), -EIO);
    expect_only("fourth");
}

static void leftovers_and_links_are_not_written_through(void **state)
{
    (void)state;
    assert_int_equal(symlink("victim", ".next"), 0);
    assert_int_equal(symlink("victim", "file"), 0);
    assert_int_equal(replace("first", ".next"), 0);
    expect_only("first");
}

static void a_volatile_file_has_its_mode_and_is_not_flushed(void **state)
{
    struct stat status;
    (void)state;
    mode_t mask = umask(077);
    assert_int_equal(
        draft_replace(AT_FDCWD, "file", &(struct draft_content){"a", 1, 0644, "file.new", true}),
        0);
    umask(mask);
    assert_int_equal(stat("file", &status), 0);
    assert_int_equal(status.st_mode & 0777, 0644);
    assert_int_equal(world.syncs, 0);
    expect_only("a");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_name_is_replaced_only_on_request_on_any_file_system),
        TEST(the_content_is_flushed_before_the_name),
        TEST(a_failed_flush_is_reported_and_leaves_no_draft),
        TEST(leftovers_and_links_are_not_written_through),
        TEST(a_volatile_file_has_its_mode_and_is_not_flushed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

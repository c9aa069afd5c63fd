// SPDX-License-Identifier: Apache-2.0
//
// A file handle (name_to_handle_at(2)) that one node made opens the same file on another one, whose
// kernel has never heard of it; and never another file.
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/cluster/programs/views.h"
#include "tests/lib/expect.h"

union handle {
    struct file_handle head;
    char bytes[sizeof(struct file_handle) + MAX_HANDLE_SZ];
};

static union handle handle_of(int directory, const char *name)
{
    union handle handle = {.head.handle_bytes = MAX_HANDLE_SZ};
    int mount;

    MUST(name_to_handle_at(directory, name, &handle.head, &mount, 0));
    return handle;
}

static void a_handle_follows_its_file(void **state)
{
    const struct views *v = *state;
    char content[4];

    close(views_file(v->a, "handled", "mine"));
    union handle handle = handle_of(v->a, "handled");
    MUST(renameat(v->a, "handled", v->a, "handled elsewhere"));
    int file = MUST(open_by_handle_at(v->b, &handle.head, O_RDWR));
    MUST_MOVE(pread(file, content, sizeof(content), 0), sizeof(content));
    assert_memory_equal(content, "mine", sizeof(content));
    MUST_MOVE(pwrite(file, "ours", 4, 0), 4);
    close(file);
    views_expect_content(v->a, "handled elsewhere", "ours");
}

// The kernel finds its way up by "..".
static void a_directory_is_found_in_its_place(void **state)
{
    const struct views *v = *state;

    MUST(mkdirat(v->a, "outer", 0755));
    MUST(mkdirat(v->a, "outer/inner", 0755));
    close(views_file(v->a, "outer/beside", "here"));
    union handle handle = handle_of(v->a, "outer/inner");
    int directory = MUST(open_by_handle_at(v->b, &handle.head, O_RDONLY | O_DIRECTORY));
    views_expect_content(directory, "../beside", "here");
    close(directory);
    MUST(unlinkat(v->b, "outer/beside", 0));
    MUST(unlinkat(v->b, "outer/inner", AT_REMOVEDIR));
    MUST(unlinkat(v->b, "outer", AT_REMOVEDIR));
}

static void a_handle_ends_with_its_file(void **state)
{
    const struct views *v = *state;
    char name[32];

    close(views_file(v->a, "short-lived", "gone"));
    MUST(mkdirat(v->a, "short-lived too", 0755));
    union handle handles[] = {handle_of(v->a, "short-lived"), handle_of(v->a, "short-lived too")};
    MUST(unlinkat(v->a, "short-lived", 0));
    MUST(unlinkat(v->a, "short-lived too", AT_REMOVEDIR));
    for (int i = 0; i < 100; i++) { // their numbers are given out again
        MUST_FAIL(open_by_handle_at(v->b, &handles[i % 2].head, O_RDONLY), ESTALE);
        snprintf(name, sizeof(name), "successor %d", i);
        int file = views_file(v->a, name, "new");
        MUST(fsync(file));
        close(file);
    }
}

// Whatever stands at the place that it names: data, a node of a tree, nothing. The volume is not
// taken for damaged by that, which fsck would say in the end.
static void a_forged_handle_opens_nothing(void **state)
{
    const struct views *v = *state;

    close(views_file(v->a, "model", "real"));
    union handle real = handle_of(v->a, "model");
    for (unsigned bit = 0; bit < 8 * real.head.handle_bytes; bit++) {
        union handle forged = real;
        forged.bytes[sizeof(forged.head) + bit / 8] ^= (char)(1 << bit % 8);
        MUST_FAIL(open_by_handle_at(v->b, &forged.head, O_RDONLY), ESTALE);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_handle_follows_its_file),
        cmocka_unit_test(a_directory_is_found_in_its_place),
        cmocka_unit_test(a_handle_ends_with_its_file),
        cmocka_unit_test(a_forged_handle_opens_nothing),
    };

    return cmocka_run_group_tests(tests, views_setup, views_teardown);
}

// SPDX-License-Identifier: Apache-2.0
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/query/process_usage.h"

static void test_a_command_may_imitate_fields(void **state)
{
    struct process_usage process = {0};
    (void)state;
    assert_true(process_usage_parse_stat(
        &process,
        "77 (a) S 1 (b) R 1 77 77 0 -1 4194304 81 0 0 0 300 200 9 9 20 0 1 0 5 999 12 0\n"));
    assert_string_equal(process.command, "a) S 1 (b");
    assert_int_equal(process.cpu_ms, 500000 / sysconf(_SC_CLK_TCK));
    assert_int_equal(process.memory_bytes, 12 * sysconf(_SC_PAGESIZE));
    assert_false(process_usage_parse_stat(&process, "77 (a) S 1 77"));
    assert_false(process_usage_parse_stat(&process, ""));
}

#define EXPECT_GUEST(words, name)                                                                  \
    do {                                                                                           \
        struct process_usage process = {0};                                                        \
        process_usage_parse_guest(&process, words, sizeof(words) - 1);                             \
        assert_string_equal(process.guest, name);                                                  \
    } while (0)

static void test_qemu_names(void **state)
{
    (void)state;
    EXPECT_GUEST("qemu\0-name\0web\0", "web");
    EXPECT_GUEST("qemu\0-name\0guest=web,debug-threads=on\0-S\0", "web");
    EXPECT_GUEST("kvm\0--name\0a,,b,debug-threads=on\0", "a,b");
    EXPECT_GUEST("qemu\0-name\0process=p,guest=web,\0", "web");
    EXPECT_GUEST("qemu\0-name\0", "qemu-0");
    EXPECT_GUEST("qemu\0-name", "qemu-0");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_command_may_imitate_fields),
        cmocka_unit_test(test_qemu_names),
    };
    return cmocka_run_group_tests_name("process usage", tests, NULL, NULL);
}

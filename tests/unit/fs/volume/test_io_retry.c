// SPDX-License-Identifier: Apache-2.0
// Which failed I/O is retried, and for how long (rule 49). Times in seconds.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/block/block_device.h"
#include "base/block/lun_map.h"
#include "base/log.h"
#include "fs/volume/gate.h"
#include "fs/volume/io_retry.h"

enum { TIMEOUT_S = 600, START_S = 1000, NEVER = 100000, SECOND_LUN = 1 << 20 };

#define SECOND_NS ((uint64_t)1000000000)

static struct log silent;
static struct gate gate;
static struct lun_map luns;
static struct io_retry retry;

static int setup(void **state)
{
    (void)state;
    log_init_null(&silent);
    gate_init(&gate);
    lun_map_init(&luns, 10);
    lun_map_add(&luns, SECOND_LUN, 0, 11);
    retry = (struct io_retry){.log = &silent,
                              .name = "lun",
                              .gate = &gate,
                              .luns = &luns,
                              .timeout_ns = TIMEOUT_S * SECOND_NS};
    return 0;
}

// The request fails once a second from `from_s` on; returns for how long it was retried.
static unsigned retried_s(struct block_request request, int error, bool heartbeat_works,
                          unsigned from_s)
{
    struct io_attempts attempts = {0};
    uint64_t delay_ns;
    unsigned seconds = 0;
    request.length = BLOCK_BYTES;
    for (; seconds < NEVER; seconds++) {
        uint64_t now_ns = (from_s + seconds) * SECOND_NS;
        atomic_store(&gate.beat_ns, heartbeat_works ? now_ns - 1 : 0);
        if (!io_retry_judge(&retry, &request, &attempts, error, true, now_ns, &delay_ns))
            break;
    }
    return seconds;
}

static const struct block_request a_read = {.operation = BLOCK_READ};
static const struct block_request a_write = {.operation = BLOCK_WRITE};

static void test_path_errors_are_retried_until_the_timeout(void **state)
{
    (void)state;
    assert_int_equal(retried_s(a_read, -EIO, false, START_S), TIMEOUT_S);
    assert_int_equal(retried_s(a_write, -ENOLINK, false, START_S), TIMEOUT_S);
    assert_int_equal(retried_s(a_write, -EIO, true, START_S), TIMEOUT_S);
    assert_int_equal(retry.failing_count, 0);
    retry.timeout_ns = 0;
    assert_int_equal(retried_s(a_write, -EIO, false, START_S), NEVER);
}

static void test_final_errors_are_not_retried(void **state)
{
    (void)state;
    assert_int_equal(retried_s(a_write, -EBADE, false, START_S), 0);
    assert_int_equal(retried_s(a_read, -ENODATA, false, START_S), 0);
    assert_int_equal(
        retried_s((struct block_request){.operation = BLOCK_DISCARD}, -EIO, false, START_S), 0);
}

static void test_bad_block_of_a_working_lun_fails_soon(void **state)
{
    const struct block_request elsewhere = {.operation = BLOCK_READ, .offset = SECOND_LUN};
    (void)state;
    assert_int_equal(retried_s(a_read, -EIO, true, START_S), 3);
    assert_int_equal(retried_s(elsewhere, -EIO, true, START_S), TIMEOUT_S);
}

static void test_impatient_writes_share_one_wait_for_a_full_pool(void **state)
{
    const struct block_request copy = {.operation = BLOCK_WRITE, .is_impatient = true};
    (void)state;
    assert_int_equal(retried_s(copy, -ENOSPC, true, START_S), 30);
    assert_int_equal(retried_s(copy, -ENOSPC, true, START_S + 31), 0);
    assert_int_equal(retried_s(a_write, -ENOSPC, true, START_S + 32), TIMEOUT_S);
    assert_int_equal(retried_s(copy, -ENOSPC, true, 2 * START_S), 30);
    assert_int_equal(retry.full_count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_path_errors_are_retried_until_the_timeout, setup),
        cmocka_unit_test_setup(test_final_errors_are_not_retried, setup),
        cmocka_unit_test_setup(test_bad_block_of_a_working_lun_fails_soon, setup),
        cmocka_unit_test_setup(test_impatient_writes_share_one_wait_for_a_full_pool, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

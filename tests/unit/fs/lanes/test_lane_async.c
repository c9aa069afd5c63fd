// SPDX-License-Identifier: Apache-2.0
// Asynchronous transfers obey the pass and the lease as blocking ones do (rule 65).
#include "fs/lanes/lane_async.h"

#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/block/lun_map.h"
#include "fs/lanes/pass.h"
#include "fs/volume/gate.h"

enum { BLOCK = 4096, LUN_BLOCKS = 256, FILE_BLOCKS = 96, FIRST_AT = 100, SECOND_AT = 10 };

static struct {
    int lun;
    struct lun_map luns;
    struct gate gate;
    struct write_log writes;
    struct lane_volume volume;
    struct pass pass;
    struct lane_async *engine;
    sem_t finished, stalled;
    // Of the last transfer:
    bool is_served, was_idle;
    ssize_t result;
    uint8_t first_byte;
    int failure;
} world;

static void on_finish(void *context, const struct lane_transfer *transfer, bool is_served,
                      ssize_t result)
{
    (void)context;
    world.is_served = is_served;
    world.result = result;
    world.first_byte = transfer->data[0];
    world.was_idle = pass_is_idle(&world.pass);
    sem_post(&world.finished);
}

static void on_stall(void *context)
{
    (void)context;
    sem_post(&world.stalled);
}

static void on_failure(void *context, int error)
{
    (void)context;
    world.failure = error;
}

static void on_drained(struct pass *pass)
{
    (void)pass;
}

// The file: 80 blocks, 8 shared ones, and a hole.
static int setup(void **state)
{
    const struct pass_extent extents[] = {{0, FIRST_AT, 80, false, false},
                                          {80, SECOND_AT, 8, true, false}};
    (void)state;
    memset(&world, 0, sizeof(world));
    world.lun = memfd_create("lun", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    assert_int_equal(ftruncate(world.lun, (off_t)LUN_BLOCKS * BLOCK), 0);
    lun_map_init(&world.luns, world.lun);
    gate_init(&world.gate);
    world.gate.state = GATE_RUNNING;
    world.gate.lease_until_ns = UINT64_MAX;
    write_log_init(&world.writes);
    world.volume = (struct lane_volume){.gate = &world.gate,
                                        .luns = &world.luns,
                                        .writes = &world.writes,
                                        .sector_bytes = 512,
                                        .failed = on_failure};
    pass_init(&world.pass, on_drained, NULL);
    pass_publish(&world.pass, PASS_ALL, (uint64_t)FILE_BLOCKS * BLOCK, extents, 2);
    sem_init(&world.finished, 0, 0);
    sem_init(&world.stalled, 0, 0);
    return lane_async_new(&world.volume, (struct lane_async_owner){on_finish, on_stall, NULL},
                          &world.engine);
}

static int teardown(void **state)
{
    (void)state;
    lane_async_stop(world.engine);
    lane_async_free(world.engine);
    assert_true(pass_is_idle(&world.pass));
    pass_deinit(&world.pass);
    write_log_deinit(&world.writes);
    return close(world.lun);
}

static struct lane_transfer *begin(bool is_write, uint64_t block, size_t length)
{
    struct lane_range range = {&world.pass, is_write, true, block * BLOCK, length};
    return lane_async_begin(world.engine, &range);
}

static void run(struct lane_transfer *transfer)
{
    assert_non_null(transfer);
    assert_true(lane_async_submit(world.engine, transfer));
    assert_int_equal(sem_wait(&world.finished), 0);
}

static void test_transfer_is_counted_until_it_ends(void **state)
{
    uint64_t offset, length;
    uint8_t byte;
    (void)state;
    write_log_begin(&world.writes, 0, (uint64_t)LUN_BLOCKS * BLOCK);
    struct lane_transfer *transfer = begin(true, 3, BLOCK);
    assert_false(pass_is_idle(&world.pass));
    memset(transfer->data, 'w', BLOCK);
    run(transfer);
    assert_true(world.is_served && world.was_idle && world.result == BLOCK);
    assert_int_equal(pread(world.lun, &byte, 1, (off_t)(FIRST_AT + 3) * BLOCK), 1);
    assert_int_equal(byte, 'w');
    assert_true(write_log_take(&world.writes, &offset, &length));
    assert_int_not_equal(world.pass.modified_ns, 0);

    assert_int_equal(pwrite(world.lun, "r", 1, (off_t)SECOND_AT * BLOCK), 1);
    run(begin(false, 80, BLOCK));
    assert_true(world.is_served);
    assert_int_equal(world.first_byte, 'r');
    assert_int_not_equal(world.pass.accessed_ns, 0);
}

static void test_only_simple_ranges_qualify(void **state)
{
    (void)state;
    assert_null(begin(true, 0, 100));
    assert_null(begin(false, 0, LANE_ASYNC_BYTES_MAX + BLOCK));
    assert_null(begin(false, 79, (size_t)2 * BLOCK)); // two extents
    assert_null(begin(true, 80, BLOCK));              // shared
    assert_null(begin(false, 88, BLOCK));             // a hole
    assert_null(begin(false, FILE_BLOCKS, BLOCK));
    pass_withdraw(&world.pass, PASS_WRITE);
    assert_null(begin(true, 0, BLOCK));
}

static void test_transfers_need_the_lease(void **state)
{
    (void)state;
    struct lane_transfer *late = begin(false, 0, BLOCK);
    world.gate.lease_until_ns = 1;
    assert_null(begin(true, 0, BLOCK));
    run(late);
    assert_false(world.is_served);
}

// As the write barrier does it (rule 47).
static void test_barrier_stops_a_late_submission(void **state)
{
    (void)state;
    struct lane_transfer *late = begin(true, 0, BLOCK);
    int read_only = open("/dev/null", O_RDONLY | O_CLOEXEC);
    assert_int_equal(dup3(read_only, world.lun, O_CLOEXEC), world.lun);
    assert_false(lane_async_submit(world.engine, late));
    lane_async_cancel(world.engine, late);
    close(read_only);
}

static void test_failed_and_short_transfers(void **state)
{
    (void)state;
    assert_int_equal(ftruncate(world.lun, (off_t)FIRST_AT * BLOCK + 512), 0);
    run(begin(false, 0, BLOCK));
    assert_false(world.is_served);
    assert_int_equal(fcntl(world.lun, F_ADD_SEALS, F_SEAL_WRITE), 0);
    run(begin(true, 0, BLOCK));
    assert_true(world.is_served);
    assert_int_equal(world.result, -EPERM);
    assert_int_equal(world.failure, -EPERM);
}

static void test_full_engine_refuses_and_reports_a_stall(void **state)
{
    struct lane_transfer *all[LANE_ASYNC_DEPTH];
    (void)state;
    for (size_t i = 0; i < LANE_ASYNC_DEPTH; i++)
        assert_non_null(all[i] = begin(false, 0, BLOCK));
    assert_null(begin(false, 0, BLOCK));
    assert_int_equal(sem_wait(&world.stalled), 0);
    for (size_t i = 0; i < LANE_ASYNC_DEPTH; i++)
        run(all[i]);
}

// Otherwise the guest would see the error before the mount has ended (rule 36).
static void test_conflict_is_left_to_the_core(void **state)
{
    struct gate gate;
    (void)state;
    gate_init(&gate);
    const struct lane_volume volume = {.gate = &gate, .core_retries = true};
    assert_true(lane_must_repeat(&volume, true, -EBADE));
    assert_false(lane_must_repeat(&volume, true, -ENODATA));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_conflict_is_left_to_the_core),
        cmocka_unit_test_setup_teardown(test_transfer_is_counted_until_it_ends, setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_simple_ranges_qualify, setup, teardown),
        cmocka_unit_test_setup_teardown(test_transfers_need_the_lease, setup, teardown),
        cmocka_unit_test_setup_teardown(test_barrier_stops_a_late_submission, setup, teardown),
        cmocka_unit_test_setup_teardown(test_failed_and_short_transfers, setup, teardown),
        cmocka_unit_test_setup_teardown(test_full_engine_refuses_and_reports_a_stall, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

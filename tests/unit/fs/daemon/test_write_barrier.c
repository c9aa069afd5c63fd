// SPDX-License-Identifier: Apache-2.0
// The write barrier over a real descriptor (rule 47).
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/runtime/environment_event.h"
#include "fs/daemon/write_barrier.h"
#include "fs/volume/gate.h"

static const uint64_t lease_ns = 400000000;
static const uint64_t patience_ns = 20000000000;

static struct gate gate;
static struct write_barrier *barrier;
static int lun;

static int setup(void **state)
{
    (void)state;
    gate_init(&gate);
    atomic_store(&gate.state, GATE_RUNNING);
    lun = memfd_create("lun", MFD_CLOEXEC);
    assert_int_equal(write_barrier_start(&gate, lease_ns, &barrier), 0);
    return write_barrier_add(barrier, lun);
}

static int teardown(void **state)
{
    (void)state;
    write_barrier_stop(barrier);
    return close(lun);
}

static bool is_confirmed(void)
{
    return atomic_load(&gate.barrier_until_ns) != 0;
}

static bool is_open(void)
{
    return gate_is_open(&gate, environment_event_now_ns());
}

static void wait_until(bool (*holds)(void))
{
    uint64_t until_ns = environment_event_now_ns() + patience_ns;
    while (!holds()) {
        assert_true(environment_event_now_ns() < until_ns);
        sched_yield();
    }
}

static void let_the_lease_expire(void)
{
    atomic_store(&gate.lease_until_ns, environment_event_now_ns() + lease_ns / 10);
    wait_until(is_confirmed);
}

static int write_error(int descriptor)
{
    return pwrite(descriptor, "x", 1, 0) == 1 ? 0 : errno;
}

static void test_late_write_fails_until_the_lease_is_renewed(void **state)
{
    char byte;
    (void)state;
    assert_int_equal(write_error(lun), 0);
    let_the_lease_expire();
    assert_false(is_open());
    assert_int_equal(write_error(lun), EBADF);
    assert_int_equal(pread(lun, &byte, 1, 0), 1);
    atomic_store(&gate.lease_until_ns, environment_event_now_ns() + 2 * patience_ns);
    wait_until(is_open);
    assert_false(is_confirmed());
    assert_int_equal(write_error(lun), 0);
}

static void test_lun_that_is_added_during_a_stall_is_covered(void **state)
{
    int second = memfd_create("second", MFD_CLOEXEC);
    (void)state;
    let_the_lease_expire();
    assert_int_equal(write_barrier_add(barrier, second), 0);
    assert_int_equal(write_error(second), EBADF);
    write_barrier_remove(barrier, second);
    close(second);
}

// The guard takes a free lock as proof that the worker's I/O has drained (rule 9).
static void test_slot_lock_is_kept(void **state)
{
    struct flock lock = {.l_type = F_WRLCK, .l_len = 1};
    char path[32];
    (void)state;
    snprintf(path, sizeof(path), "/proc/self/fd/%d", lun);
    int guards = open(path, O_RDWR | O_CLOEXEC);
    assert_int_equal(fcntl(lun, F_OFD_SETLK, &lock), 0);
    let_the_lease_expire();
    assert_int_equal(fcntl(guards, F_OFD_SETLK, &lock), -1);
    assert_int_equal(errno, EAGAIN);
    close(guards);
}

int main(void)
{
#define TEST(function) cmocka_unit_test_setup_teardown(function, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_late_write_fails_until_the_lease_is_renewed),
        TEST(test_lun_that_is_added_during_a_stall_is_covered),
        TEST(test_slot_lock_is_kept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

// SPDX-License-Identifier: Apache-2.0
// The io_uring of an I/O thread, and the link of a block export. Neither needs the ublk driver.
#include <errno.h>
#include <fcntl.h>
#include <liburing.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/export/blockdev/blockdev_node.h"
#include "fs/export/queue/export_lane.h"
#include "fs/export/ublk/ublk_ring.h"

static void make_ring(struct ublk_spare_ring *spare)
{
    ublk_ring_make(spare);
    if (spare->descriptor == -EPERM || spare->descriptor == -ENOSYS)
        skip(); // io_uring is disabled on this host
    assert_true(spare->descriptor >= 0);
}

static int run_one(struct io_uring *ring, uint8_t operation, uint8_t flags)
{
    struct io_uring_cqe *completion;
    *io_uring_get_sqe(ring) = (struct io_uring_sqe){.opcode = operation, .flags = flags, .fd = -1};
    assert_int_equal(io_uring_submit_and_wait(ring, 1), 1);
    assert_int_equal(io_uring_wait_cqe(ring, &completion), 0);
    int result = completion->res;
    io_uring_cqe_seen(ring, completion);
    return result;
}

static void test_ring_is_restricted(void **state)
{
    (void)state;
    struct ublk_spare_ring spare;
    struct io_uring ring;
    make_ring(&spare);
    assert_int_equal(ublk_ring_enable(&spare, &ring), 0);
    assert_int_equal(run_one(&ring, IORING_OP_POLL_ADD, 0), -EBADF);
    assert_int_equal(run_one(&ring, IORING_OP_OPENAT, 0), -EACCES);
    assert_int_equal(run_one(&ring, IORING_OP_SYMLINKAT, 0), -EACCES);
    assert_int_equal(run_one(&ring, IORING_OP_WRITE, IOSQE_ASYNC), -EACCES);
    assert_int_equal(io_uring_register_files(&ring, &(int){STDIN_FILENO}, 1), -EACCES);
    io_uring_queue_exit(&ring);
}

struct trial {
    struct export_transfer transfer; // first
    struct export_lane *lane;
    struct ublk_spare_ring spare;
    int adopted;
    bool is_submitted, is_done;
    long result;
};

static bool adopt_step(void *argument)
{
    struct trial *trial = argument;
    trial->adopted = ublk_ring_adopt(trial->lane, &trial->spare);
    return true;
}

static void on_complete(struct export_transfer *transfer, long result)
{
    struct trial *trial = (struct trial *)transfer;
    trial->result = result;
    trial->is_done = true;
}

static bool transfer_step(void *argument)
{
    struct trial *trial = argument;
    if (!trial->is_submitted)
        ublk_ring_transfer(ublk_ring_of(trial->lane), &trial->transfer, UBLK_NO_BUFFER, NULL);
    trial->is_submitted = true;
    return trial->is_done;
}

static long write_block(struct trial *trial, int target)
{
    static char block[4096];
    io_prep_pwrite(&trial->transfer.iocb, target, block, sizeof(block), 0);
    trial->transfer.complete = on_complete;
    trial->is_submitted = trial->is_done = false;
    export_lane_call(trial->lane, transfer_step, trial);
    return trial->result;
}

// Rule 62. A full pipe stands for a stalled LUN: a queued write would never complete here.
static void test_ring_never_queues_a_write(void **state)
{
    (void)state;
    struct trial trial = {0};
    int ends[2];
    make_ring(&trial.spare);
    assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
    assert_int_equal(export_lane_new(0, &trial.lane), 0);
    export_lane_call(trial.lane, adopt_step, &trial);
    assert_int_equal(trial.adopted, 0);
    long result;
    while ((result = write_block(&trial, ends[1])) > 0)
        continue;
    assert_true(result == -EAGAIN || result == -EOPNOTSUPP);
    assert_int_equal(dup3(ends[0], ends[1], O_CLOEXEC), ends[1]); // as the write barrier does
    assert_int_equal(write_block(&trial, ends[1]), -EBADF);
    export_lane_free(trial.lane);
    close(ends[0]);
    close(ends[1]);
}

static void test_only_a_stale_link_is_replaced(void **state)
{
    (void)state;
    char directory[] = "/tmp/lunfs-unit-XXXXXX", link[64];
    const struct blockdev_node other = blockdev_node_of(BLOCKDEV_UBLK, UINT32_MAX);
    assert_non_null(mkdtemp(directory));
    snprintf(link, sizeof(link), "%s/disk", directory);
    assert_int_equal(blockdev_node_clear_link(link, &other), 0);
    assert_int_equal(symlink("/dev/missing-disk", link), 0);
    assert_int_equal(blockdev_node_clear_link(link, &other), -EEXIST);
    blockdev_node_withdraw(&other, link);
    assert_int_equal(unlink(link), 0);
    assert_int_equal(symlink("/dev/ublkb99999999", link), 0);
    assert_int_equal(blockdev_node_clear_link(link, &other), 0);
    assert_int_equal(rmdir(directory), 0);
    assert_int_equal(blockdev_node_clear_link(link, &other), -ENOENT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_ring_is_restricted),
        cmocka_unit_test(test_ring_never_queues_a_write),
        cmocka_unit_test(test_only_a_stale_link_is_replaced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

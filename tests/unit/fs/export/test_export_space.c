// SPDX-License-Identifier: Apache-2.0
// An exported disk on a full volume.
#include <fcntl.h>
#include <linux/vhost.h>
#include <poll.h>
#include <string.h>
#include <sys/mman.h>

#include "base/virtio/vhost_user.h"
#include "base/virtio/virtio_block.h"
#include "tests/unit/fs/export/export_world.h"

enum { PATIENCE_MS = 10000, A_WHILE_MS = 700 }; // longer than a look at the free space is put off

static void submit(struct front *front, uint32_t type, uint64_t sector, size_t length)
{
    struct front_queue *queue = &front->queues[0];
    int slot = front_take_slot(queue);
    *(struct virtio_blk_discard_write_zeroes *)front_buffer(queue, slot) =
        (struct virtio_blk_discard_write_zeroes){.sector = sector, .num_sectors = 8};
    front_submit(queue, slot, &(struct front_request){type, sector, length});
    front_kick(queue);
}

static void expect_answers(struct front *front, unsigned count, uint8_t wanted)
{
    uint8_t status;
    while (count > 0) {
        EXPECT(front_wait(&front->queues[0], PATIENCE_MS));
        while (front_reap(&front->queues[0], &status) >= 0) {
            EXPECT(status == wanted);
            count--;
        }
    }
}

static void expect_waiting(unsigned count)
{
    for (unsigned ms = 0; atomic_load(&world.signs->waiting_count) != count; ms++) {
        EXPECT(ms < PATIENCE_MS);
        usleep(1000);
    }
}

// Two requests of the core, as a thin disk has for its first writes.
static struct front *run_out_of_space(void)
{
    struct front *front = connect_with(1, false);
    atomic_store(&world.signs->is_full, true);
    submit(front, VIRTIO_BLK_T_WRITE_ZEROES, 8, sizeof(struct virtio_blk_discard_write_zeroes));
    submit(front, VIRTIO_BLK_T_OUT, 1, 512);
    return front;
}

// The client's alarm ends it if that never comes.
static void expect_listed_for_space(unsigned count)
{
    while (atomic_load(&world.signs->wait_count) != count ||
           atomic_load(&world.signs->space_wait_count) != count)
        poll(NULL, 0, 1);
}

static void client_waits_for_space(void)
{
    struct front *front = run_out_of_space();
    expect_waiting(2);
    expect_listed_for_space(2);
    submit(front, VIRTIO_BLK_T_IN, 0, BLOCK); // a lane serves it
    expect_answers(front, 1, VIRTIO_BLK_S_OK);
    submit(front, VIRTIO_BLK_T_FLUSH, 0, 0);
    expect_answers(front, 1, VIRTIO_BLK_S_OK);
    EXPECT(!front_wait(&front->queues[0], A_WHILE_MS));
    atomic_store(&world.signs->is_full, false);
    expect_answers(front, 2, VIRTIO_BLK_S_OK);
    expect_waiting(0);
    expect_listed_for_space(0);
    front_stop(front);
    front_close(front);
}

static void requests_wait_for_space(void **state)
{
    (void)state;
    world.fake.device.sector_bytes = BLOCK;
    run(client_waits_for_space);
}

// The core writes it in three steps, and only the first has to wait.
static void client_waits_with_a_long_write(void)
{
    enum { LENGTH = 3 << 20 };
    static uint8_t found[LENGTH];
    struct front *front = front_open(&(struct front_options){
        .path = world.socket, .queues = 1, .slots = 2, .buffer_bytes = LENGTH});
    front_start(front);
    uint8_t *buffer = front_buffer(&front->queues[0], 0);
    fill(buffer, LENGTH, 1);
    atomic_store(&world.signs->is_full, true);
    submit(front, VIRTIO_BLK_T_OUT, 1, LENGTH);
    expect_waiting(1);
    atomic_store(&world.signs->is_full, false);
    expect_answers(front, 1, VIRTIO_BLK_S_OK);
    EXPECT(pread(world.backing, found, LENGTH, 512) == LENGTH);
    EXPECT(memcmp(found, buffer, LENGTH) == 0);
    front_stop(front);
    front_close(front);
}

static void a_long_write_is_complete_after_waiting(void **state)
{
    (void)state;
    world.fake.device.sector_bytes = BLOCK;
    run(client_waits_with_a_long_write);
}

// As a hypervisor that pauses its machine: the rings stop, and go on where they were.
static void client_is_paused(void)
{
    struct front *front = run_out_of_space();
    expect_waiting(2);
    struct vhost_vring_state ring = {0, 0};
    front_ask(front, VHOST_USER_SET_VRING_ENABLE, &ring, sizeof(ring), -1, NULL, 0, NULL);
    expect_waiting(0);
    atomic_store(&world.signs->is_full, false);
    EXPECT(!front_wait(&front->queues[0], A_WHILE_MS));
    ring.num = 1;
    front_ask(front, VHOST_USER_SET_VRING_ENABLE, &ring, sizeof(ring), -1, NULL, 0, NULL);
    expect_answers(front, 2, VIRTIO_BLK_S_OK);
    front_stop(front);
    front_close(front);
}

static void waiting_requests_outlive_a_pause(void **state)
{
    (void)state;
    world.fake.device.sector_bytes = BLOCK;
    run(client_is_paused);
}

// As QEMU 10.0.13 does.
static void client_understates_its_rings(void)
{
    struct front_options options = {
        .path = world.socket, .queues = 2, .slots = 64, .buffer_bytes = BLOCK, .announced_size = 8};
    struct front *front = front_open(&options);
    front_start(front);
    for (unsigned i = 0; i < options.slots; i++)
        submit(front, VIRTIO_BLK_T_IN, 0, BLOCK);
    expect_answers(front, options.slots, VIRTIO_BLK_S_OK);
    EXPECT(front_do(&front->queues[1], &(struct front_request){VIRTIO_BLK_T_IN, 0, BLOCK}) ==
           VIRTIO_BLK_S_OK);
    front_stop(front);
    front_close(front);
}

static void rings_may_be_larger_than_announced(void **state)
{
    (void)state;
    run(client_understates_its_rings);
}

static void client_has_a_short_region(void)
{
    struct front_options options = {
        .path = world.socket, .queues = 1, .slots = 64, .buffer_bytes = BLOCK};
    struct front *front = front_open(&options);
    front->inflight_bytes = virtio_inflight_bytes(64);
    front->inflight_descriptor = memfd_create("inflight", MFD_CLOEXEC);
    EXPECT(ftruncate(front->inflight_descriptor, (off_t)front->inflight_bytes) == 0);
    front_start(front);
    EXPECT(transfer(front, VIRTIO_BLK_T_IN, 0, BLOCK) == VIRTIO_BLK_S_OK);
    front_stop(front);
    front_close(front);
}

// A running VM keeps its region through an upgrade of lunfs.
static void an_older_inflight_region_is_accepted(void **state)
{
    (void)state;
    run(client_has_a_short_region);
}

static void client_loses_its_disk(void)
{
    struct front *front = run_out_of_space();
    expect_waiting(2);
    atomic_store(&world.signs->must_delete, true);
    expect_answers(front, 2, VIRTIO_BLK_S_IOERR);
    front_close(front);
}

static void waiting_requests_fail_with_their_disk(void **state)
{
    (void)state;
    world.fake.device.sector_bytes = BLOCK;
    run(client_loses_its_disk);
}

// The region that remembers what is in flight does not go with a machine to its new host.
static void client_moves_without_space(void)
{
    struct front *front = run_out_of_space();
    struct vhost_vring_state ring = {0, 0};
    expect_waiting(2);
    log_writes(front);
    EXPECT(!front_wait(&front->queues[0], A_WHILE_MS));
    front_ask(front, VHOST_USER_SET_VRING_ENABLE, &ring, sizeof(ring), -1, NULL, 0, NULL);
    expect_answers(front, 2, VIRTIO_BLK_S_IOERR);
    front_close(front);
}

static void waiting_requests_do_not_move(void **state)
{
    (void)state;
    world.fake.device.sector_bytes = BLOCK;
    run(client_moves_without_space);
}

static void client_is_told_at_once(void)
{
    struct front *front = run_out_of_space();
    expect_answers(front, 2, VIRTIO_BLK_S_IOERR);
    front_stop(front);
    front_close(front);
}

static void a_disk_may_fail_instead(void **state)
{
    (void)state;
    world.fake.device.sector_bytes = BLOCK;
    world.options.fails_when_full = true;
    run(client_is_told_at_once);
    assert_int_equal(world.status.waiting_count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(requests_wait_for_space),
        TEST(a_long_write_is_complete_after_waiting),
        TEST(waiting_requests_outlive_a_pause),
        TEST(rings_may_be_larger_than_announced),
        TEST(an_older_inflight_region_is_accepted),
        TEST(waiting_requests_fail_with_their_disk),
        TEST(waiting_requests_do_not_move),
        TEST(a_disk_may_fail_instead),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

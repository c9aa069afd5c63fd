// SPDX-License-Identifier: Apache-2.0
// An exported disk serves its guest: requests, devices, migration and limits.
#include <fcntl.h>
#include <linux/vhost.h>
#include <string.h>
#include <time.h>

#include "base/block/write_log.h"
#include "base/virtio/vhost_user.h"
#include "base/virtio/virtio_block.h"
#include "tests/unit/fs/export/export_world.h"

static void moves_data(bool is_simple)
{
    static uint8_t wanted[1 << 20], found[1 << 20];
    struct front *front = connect_with(1, is_simple);
    uint8_t *buffer = front_buffer(&front->queues[0], 0);
    const size_t lengths[] = {512, BLOCK, 3 * 512, 1 << 20};
    for (unsigned i = 0; i < 4; i++) {
        fill(wanted, lengths[i], i);
        memcpy(buffer, wanted, lengths[i]);
        EXPECT(transfer(front, VIRTIO_BLK_T_OUT, 8 * i, lengths[i]) == VIRTIO_BLK_S_OK);
        EXPECT(pread(world.backing, found, lengths[i], BLOCK * i) == (ssize_t)lengths[i]);
        EXPECT(memcmp(wanted, found, lengths[i]) == 0);
        memset(buffer, 0, lengths[i]);
        EXPECT(transfer(front, VIRTIO_BLK_T_IN, 8 * i, lengths[i]) == VIRTIO_BLK_S_OK);
        EXPECT(memcmp(wanted, buffer, lengths[i]) == 0);
    }
    front_stop(front);
    front_close(front);
}

static void client_moves_data(void)
{
    moves_data(false);
}
static void client_moves_data_simply(void)
{
    moves_data(true);
}

static void data_takes_the_lanes(void **state)
{
    (void)state;
    run(client_moves_data);
    assert_int_equal(world.status.lane_reads, 4);
    assert_int_equal(world.status.lane_writes, 4);
    assert_int_equal(world.status.lane_write_bytes, 512 + BLOCK + 3 * 512 + (1 << 20));
    assert_int_equal(world.status.core_requests, 0);
}

// So that it is copied when its LUN leaves the volume (rule 44).
static void guests_writes_are_noted(void **state)
{
    struct write_log writes;
    uint64_t offset, length, end = 0;
    (void)state;
    write_log_init(&writes);
    write_log_begin(&writes, 0, LUN_BYTES);
    world.fake.volume.writes = &writes;
    run(client_moves_data);
    assert_int_equal(world.status.core_requests, 0);
    while (write_log_take(&writes, &offset, &length)) {
        assert_int_equal(offset, end);
        end += length;
    }
    assert_int_equal(end, 3 * BLOCK + (1 << 20));
    write_log_deinit(&writes);
}

static void old_drivers_are_served(void **state)
{
    (void)state;
    run(client_moves_data_simply);
    assert_int_equal(world.status.lane_writes, 4);
}

static void client_asks_for_all_kinds(void)
{
    struct front *front = connect_with(1, false);
    struct virtio_blk_discard_write_zeroes *range = front_buffer(&front->queues[0], 0);
    uint64_t end = LUN_BYTES / 512;
    EXPECT(front->config.capacity == end && front->config.blk_size == 512);
    EXPECT(transfer(front, VIRTIO_BLK_T_GET_ID, 0, 20) == VIRTIO_BLK_S_OK);
    EXPECT(strcmp(front_buffer(&front->queues[0], 0), "a serial") == 0);
    EXPECT(transfer(front, VIRTIO_BLK_T_FLUSH, 0, 0) == VIRTIO_BLK_S_OK);
    EXPECT(transfer(front, VIRTIO_BLK_T_IN, end - 1, 512) == VIRTIO_BLK_S_OK);
    EXPECT(transfer(front, VIRTIO_BLK_T_IN, end - 1, 1024) == VIRTIO_BLK_S_IOERR);
    EXPECT(transfer(front, VIRTIO_BLK_T_IN, end, 512) == VIRTIO_BLK_S_IOERR);
    EXPECT(transfer(front, VIRTIO_BLK_T_IN, UINT64_MAX / 512, 512) == VIRTIO_BLK_S_IOERR);
    EXPECT(transfer(front, VIRTIO_BLK_T_OUT, 0, 100) == VIRTIO_BLK_S_IOERR);
    EXPECT(transfer(front, 77, 0, 512) == VIRTIO_BLK_S_UNSUPP);
    *range = (struct virtio_blk_discard_write_zeroes){.sector = 8, .num_sectors = 8};
    EXPECT(transfer(front, VIRTIO_BLK_T_DISCARD, 0, 16) == VIRTIO_BLK_S_OK);
    EXPECT(transfer(front, VIRTIO_BLK_T_WRITE_ZEROES, 0, 16) == VIRTIO_BLK_S_OK);
    EXPECT(transfer(front, VIRTIO_BLK_T_DISCARD, 0, 15) == VIRTIO_BLK_S_UNSUPP);
    range->sector = end;
    EXPECT(transfer(front, VIRTIO_BLK_T_DISCARD, 0, 16) == VIRTIO_BLK_S_IOERR);
    front_stop(front);
    front_close(front);
}

static void every_kind_is_answered(void **state)
{
    (void)state;
    run(client_asks_for_all_kinds);
    assert_int_equal(world.fake.syncs, 1);
    assert_int_equal(world.status.core_requests, 3); // the flush, the discard, the zeros
}

// Cuts the data of the request in slot 0 into `count` - 2 segments, as viostor does with its pages.
static void transfer_in_segments(struct front *front, uint32_t type, unsigned count, size_t bytes)
{
    struct front_queue *queue = &front->queues[0];
    struct vring_desc *table = front_buffer(queue, 1);
    uint8_t status;
    EXPECT(front_take_slot(queue) == 0);
    front_submit(queue, 0, &(struct front_request){type, 0, (count - 2) * bytes});
    const struct vring_desc *three =
        (const void *)(front->memory +
                       (queue->descriptors[0].addr - front_guest_address(front, front->memory)));
    table[0] = three[0];
    for (unsigned i = 1; i < count - 1; i++)
        table[i] = (struct vring_desc){three[1].addr + (i - 1) * bytes, (uint32_t)bytes,
                                       three[1].flags, (uint16_t)(i + 1)};
    table[count - 1] = three[2];
    queue->descriptors[0].addr = front_guest_address(front, table);
    queue->descriptors[0].len = count * sizeof(*table);
    front_kick(queue);
    while (front_reap(queue, &status) < 0)
        EXPECT(front_wait(queue, 60000));
    EXPECT(status == VIRTIO_BLK_S_OK);
}

static void client_sends_long_chains(void)
{
    enum { COUNT = 515, LENGTH = (COUNT - 2) * 1024 };
    static uint8_t wanted[LENGTH], found[LENGTH];
    struct front *front = connect_with(1, false);
    uint8_t *buffer = front_buffer(&front->queues[0], 0);
    EXPECT(front->config.seg_max == 126); // guests have sized their queues by it
    fill(wanted, LENGTH, 1);
    memcpy(buffer, wanted, LENGTH);
    transfer_in_segments(front, VIRTIO_BLK_T_OUT, COUNT, 1024);
    EXPECT(pread(world.backing, found, LENGTH, 0) == LENGTH && memcmp(found, wanted, LENGTH) == 0);
    memset(buffer, 0, LENGTH);
    transfer_in_segments(front, VIRTIO_BLK_T_IN, COUNT, 1024);
    EXPECT(memcmp(buffer, wanted, LENGTH) == 0);
    front_stop(front);
    front_close(front);
}

static void long_chains_take_the_lanes(void **state)
{
    (void)state;
    run(client_sends_long_chains);
    assert_int_equal(world.status.core_requests, 0);
}

static void client_cannot_flush(void)
{
    struct front *front = front_open(&(struct front_options){.path = world.socket,
                                                             .queues = 1,
                                                             .slots = 4,
                                                             .buffer_bytes = BLOCK,
                                                             .features = 1 << VIRTIO_BLK_F_FLUSH});
    front_start(front);
    struct virtio_blk_discard_write_zeroes *range = front_buffer(&front->queues[0], 0);
    EXPECT(transfer(front, VIRTIO_BLK_T_OUT, 0, BLOCK) == VIRTIO_BLK_S_OK);
    EXPECT(transfer(front, VIRTIO_BLK_T_IN, 0, BLOCK) == VIRTIO_BLK_S_OK);
    EXPECT(transfer(front, VIRTIO_BLK_T_OUT, LUN_BYTES, BLOCK) == VIRTIO_BLK_S_IOERR);
    *range = (struct virtio_blk_discard_write_zeroes){.sector = 8, .num_sectors = 8};
    EXPECT(transfer(front, VIRTIO_BLK_T_WRITE_ZEROES, 0, sizeof(*range)) == VIRTIO_BLK_S_OK);
    EXPECT(transfer(front, VIRTIO_BLK_T_DISCARD, 0, sizeof(*range)) == VIRTIO_BLK_S_OK);
    EXPECT(transfer(front, VIRTIO_BLK_T_FLUSH, 0, 0) == VIRTIO_BLK_S_OK);
    front_stop(front);
    front_close(front);
}

static void writes_are_flushed_for_a_driver_that_cannot(void **state)
{
    (void)state;
    run(client_cannot_flush);
    assert_int_equal(world.fake.syncs, 4);
}

static void both_sector_sizes_have_the_same_physical_block(void **state)
{
    (void)state;
    for (uint32_t bytes = 512; bytes <= BLOCK; bytes *= 8) {
        struct virtio_blk_config config;
        virtio_block_config(&(struct virtio_block_disk){LUN_BYTES, .sector_bytes = bytes},
                            (uint8_t *)&config);
        assert_int_equal(config.capacity, LUN_BYTES / 512);
        assert_int_equal(config.blk_size, bytes);
        assert_int_equal(bytes << config.physical_block_exp, BLOCK);
        assert_int_equal(bytes * config.min_io_size, BLOCK);
    }
}

// --- a device of its own -------------------------------------------------------------------------

static void client_has_a_device(void)
{
    struct front *front = connect_with(1, false);
    struct virtio_blk_discard_write_zeroes *range = front_buffer(&front->queues[0], 0);
    uint8_t *buffer = front_buffer(&front->queues[0], 0), found[BLOCK], zeros[BLOCK] = {0};
    uint64_t end = LUN_BYTES / 512;
    EXPECT(front->config.capacity == end);
    fill(buffer, BLOCK, 1);
    EXPECT(transfer(front, VIRTIO_BLK_T_OUT, end - 8, BLOCK) == VIRTIO_BLK_S_OK);
    EXPECT(transfer(front, VIRTIO_BLK_T_FLUSH, 0, 0) == VIRTIO_BLK_S_OK);
    EXPECT(pread(world.backing, found, BLOCK, LUN_BYTES - BLOCK) == BLOCK);
    EXPECT(memcmp(buffer, found, BLOCK) == 0);
    EXPECT(transfer(front, VIRTIO_BLK_T_OUT, end, BLOCK) == VIRTIO_BLK_S_IOERR);
    for (unsigned i = 0; i < 2; i++) {
        uint32_t type = i == 0 ? VIRTIO_BLK_T_WRITE_ZEROES : VIRTIO_BLK_T_DISCARD;
        fill(buffer, 2 * BLOCK, i);
        EXPECT(transfer(front, VIRTIO_BLK_T_OUT, 8, 2 * BLOCK) == VIRTIO_BLK_S_OK);
        memcpy(found, buffer + BLOCK, BLOCK);
        *range = (struct virtio_blk_discard_write_zeroes){.sector = 8, .num_sectors = 8};
        EXPECT(transfer(front, type, 0, sizeof(*range)) == VIRTIO_BLK_S_OK);
        EXPECT(transfer(front, VIRTIO_BLK_T_IN, 8, 2 * BLOCK) == VIRTIO_BLK_S_OK);
        EXPECT(memcmp(buffer, zeros, BLOCK) == 0 && memcmp(buffer + BLOCK, found, BLOCK) == 0);
    }
    front_stop(front);
    front_close(front);
}

// The file stands for a device here; tests/cluster/test-export has a real one.
static void a_device_is_served(void **state)
{
    (void)state;
    world.options.inode = EXPORT_DEVICE | 1;
    strcpy(world.options.file, world.lun);
    run(client_has_a_device);
    assert_int_equal(world.fake.claims, 0);
    assert_int_equal(world.status.lane_writes, 3);
    assert_int_equal(world.status.core_requests, 3); // the flush, the zeros, the discard
}

static void client_writes_nothing(void)
{
    struct front *front = connect_with(1, false);
    EXPECT((front->features >> VIRTIO_BLK_F_RO & 1) != 0);
    EXPECT(transfer(front, VIRTIO_BLK_T_OUT, 0, 512) == VIRTIO_BLK_S_IOERR);
    EXPECT(transfer(front, VIRTIO_BLK_T_IN, 0, 512) == VIRTIO_BLK_S_OK);
    front_close(front); // without a word: the daemon must get along with that
}

static void read_only_is_read_only(void **state)
{
    (void)state;
    world.options.is_read_only = true;
    run(client_writes_nothing);
    assert_int_equal(world.status.lane_writes, 0);
}

// Each of four queues writes its own blocks, many at once.
static void client_uses_all_queues(void)
{
    enum { EACH = 200, DEPTH = 16 };
    struct front *front = connect_with(4, false);
    uint8_t status, found[BLOCK];
    for (unsigned begun = 0; begun < EACH; begun += DEPTH) {
        for (unsigned q = 0; q < 4; q++) {
            for (unsigned i = begun; i < begun + DEPTH && i < EACH; i++) {
                int slot = front_take_slot(&front->queues[q]);
                fill(front_buffer(&front->queues[q], slot), BLOCK, q * EACH + i);
                front_submit(&front->queues[q], slot,
                             &(struct front_request){VIRTIO_BLK_T_OUT, 8 * (q * EACH + i), BLOCK});
            }
            front_kick(&front->queues[q]);
        }
        for (unsigned q = 0; q < 4; q++) {
            for (unsigned i = begun; i < begun + DEPTH && i < EACH; i++) {
                EXPECT(front_wait(&front->queues[q], 10000));
                EXPECT(front_reap(&front->queues[q], &status) >= 0 && status == VIRTIO_BLK_S_OK);
            }
        }
    }
    for (unsigned block = 0; block < 4 * EACH; block++) {
        uint8_t wanted[BLOCK];
        fill(wanted, BLOCK, block);
        EXPECT(pread(world.backing, found, BLOCK, BLOCK * block) == BLOCK);
        EXPECT(memcmp(wanted, found, BLOCK) == 0);
    }
    front_stop(front);
    front_close(front);
}

static void queues_are_served_together(void **state)
{
    (void)state;
    run(client_uses_all_queues);
    assert_int_equal(world.status.lane_writes, 800);
}

// --- a guest that moves --------------------------------------------------------------------------

static bool is_marked(const uint8_t *log, const struct front *front, const void *place)
{
    uint64_t page = front_guest_address(front, place) / BLOCK;
    return (log[page / 8] >> page % 8 & 1) != 0;
}

static void client_is_moved(void)
{
    struct front *front = connect_with(1, false);
    struct front_queue *queue = &front->queues[0];
    EXPECT(transfer(front, VIRTIO_BLK_T_IN, 0, BLOCK) == VIRTIO_BLK_S_OK);
    const uint8_t *log = log_writes(front);
    struct vhost_vring_addr ring = {
        .flags = 1 << VHOST_VRING_F_LOG,
        .desc_user_addr = (uintptr_t)queue->descriptors,
        .avail_user_addr = (uintptr_t)queue->available,
        .used_user_addr = (uintptr_t)queue->used,
        .log_guest_addr = front_guest_address(front, queue->used),
    };
    front_ask(front, VHOST_USER_SET_VRING_ADDR, &ring, sizeof(ring), -1, NULL, 0, NULL);
    uint8_t *buffer = front_buffer(queue, 0);
    EXPECT(!is_marked(log, front, buffer));
    EXPECT(transfer(front, VIRTIO_BLK_T_OUT, 0, BLOCK) == VIRTIO_BLK_S_OK);
    EXPECT(!is_marked(log, front, buffer) && is_marked(log, front, queue->used));
    EXPECT(transfer(front, VIRTIO_BLK_T_IN, 0, 2 * BLOCK) == VIRTIO_BLK_S_OK);
    EXPECT(is_marked(log, front, buffer) && is_marked(log, front, buffer + BLOCK));
    EXPECT(!is_marked(log, front, buffer + 2 * BLOCK));
    front_stop(front);
    front_close(front);
}

static void written_pages_are_logged(void **state)
{
    (void)state;
    run(client_is_moved);
}

// --- limits --------------------------------------------------------------------------------------

static void client_is_in_a_hurry(void)
{
    struct timespec begin, end;
    struct front *front = connect_with(1, false);
    clock_gettime(CLOCK_MONOTONIC, &begin);
    for (unsigned i = 0; i < 60; i++)
        EXPECT(transfer(front, VIRTIO_BLK_T_IN, 0, 512) == VIRTIO_BLK_S_OK);
    clock_gettime(CLOCK_MONOTONIC, &end);
    int64_t ms = (end.tv_sec - begin.tv_sec) * 1000 + (end.tv_nsec - begin.tv_nsec) / 1000000;
    EXPECT(ms >= 200); // 50 of them at 200 a second
    front_stop(front);
    front_close(front);
}

static void limits_are_kept(void **state)
{
    (void)state;
    world.options.requests_per_s = 200;
    world.options.burst_ms = 50;
    run(client_is_in_a_hurry);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(data_takes_the_lanes),
        TEST(guests_writes_are_noted),
        TEST(old_drivers_are_served),
        TEST(every_kind_is_answered),
        TEST(long_chains_take_the_lanes),
        TEST(writes_are_flushed_for_a_driver_that_cannot),
        TEST(both_sector_sizes_have_the_same_physical_block),
        TEST(a_device_is_served),
        TEST(read_only_is_read_only),
        TEST(queues_are_served_together),
        TEST(limits_are_kept),
        TEST(written_pages_are_logged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

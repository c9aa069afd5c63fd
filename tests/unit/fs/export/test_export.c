// SPDX-License-Identifier: Apache-2.0
// An exported disk from the socket to the LUN, over a fake volume whose one file is the LUN from
// end to end. Each test runs its client, a front end with its guest, in a child process.
#include <errno.h>
#include <fcntl.h>
#include <linux/vhost.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/block/lun_map.h"
#include "base/block/write_log.h"
#include "base/runtime/environment_event.h"
#include "base/virtio/vhost_user.h"
#include "fs/export/export.h"
#include "fs/export/queue/virtio_block.h"
#include "fs/protocol/run_lock.h"
#include "tests/unit/fs/fake_volume.h"
#include "tests/vhost/front.h"

enum { LUN_BYTES = 4 << 20, BLOCK = 4096 };

// What client and daemon tell each other.
struct signs {
    atomic_bool is_full;       // the volume
    atomic_bool must_delete;   // the export, while the client is there
    atomic_uint waiting_count; // as the export shows it
    atomic_uint wait_count,
        space_wait_count; // for `lunfs locks --waiters`: all, writes without space
};

static struct {
    struct signs *signs;
    char directory[32], lun[64], socket[64];
    int backing;
    struct lun_map luns; // that one
    bool made_run_directory;
    struct environment *environment;
    struct fake_volume fake;
    struct exports *exports;
    struct export_options options;
    struct export_status status; // as it stood at the end
    struct environment_timer timer;
    pid_t client;
    int client_status;
} world;

// --- the daemon's side ---------------------------------------------------------------------------

static int setup(void **state)
{
    (void)state;
    memset(&world, 0, sizeof(world));
    strcpy(world.directory, "/tmp/lunfs-unit-XXXXXX");
    assert_non_null(mkdtemp(world.directory));
    world.made_run_directory = mkdir(RUN_DIRECTORY, 0755) == 0;
    snprintf(world.lun, sizeof(world.lun), "%s/lun", world.directory);
    snprintf(world.socket, sizeof(world.socket), "%s/disk", world.directory);
    world.backing = open(world.lun, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    assert_int_equal(ftruncate(world.backing, LUN_BYTES), 0);
    lun_map_init(&world.luns, world.backing);
    world.signs =
        mmap(NULL, sizeof(*world.signs), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    assert_ptr_not_equal(world.signs, MAP_FAILED);
    world.environment = environment_event_new(scheduler_new());
    fake_volume_init(&world.fake, world.environment, world.backing, LUN_BYTES);
    world.fake.has_no_space = &world.signs->is_full;
    world.options = (struct export_options){.inode = FAKE_LUN, .queues = 4, .serial = "a serial"};
    strcpy(world.options.path, world.socket);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    struct scheduler *scheduler = world.environment->scheduler;
    fake_volume_deinit(&world.fake);
    environment_event_free(world.environment);
    assert_int_equal(scheduler_alive(scheduler), 0);
    scheduler_free(scheduler);
    close(world.backing);
    munmap(world.signs, sizeof(*world.signs));
    assert_int_equal(unlink(world.lun), 0);
    assert_int_equal(rmdir(world.directory), 0);
    if (world.made_run_directory)
        rmdir(RUN_DIRECTORY);
    return 0;
}

static void note_status(void *context, const struct export_status *status)
{
    (void)context;
    world.status = *status;
    atomic_store(&world.signs->waiting_count, status->waiting_count);
}

static void stop(void *argument)
{
    (void)argument;
    exports_visit(world.exports, note_status, NULL);
    exports_stop(world.exports);
    exports_free(world.exports);
    environment_event_stop(world.environment);
}

static void delete_now(void *argument)
{
    (void)argument;
    assert_int_equal(exports_delete(world.exports, FAKE_LUN, NULL), 0);
}

struct wait_counts {
    unsigned all, for_space;
};

static void count_wait(void *context, const struct request_wait *wait)
{
    struct wait_counts *counts = context;
    assert_int_equal(wait->inode, (world.options.inode & EXPORT_DEVICE) != 0 ? 0 : FAKE_LUN);
    counts->all++;
    counts->for_space +=
        wait->cause == REQUEST_FOR_SPACE && strstr(wait->operation, "write") != NULL;
}

static void note_waits(void)
{
    struct wait_counts counts = {0, 0};
    exports_visit_waits(world.exports, count_wait, &counts);
    atomic_store(&world.signs->wait_count, counts.all);
    atomic_store(&world.signs->space_wait_count, counts.for_space);
}

static void on_timer(struct environment_timer *timer)
{
    exports_visit(world.exports, note_status, NULL);
    note_waits();
    if (atomic_exchange(&world.signs->must_delete, false))
        coroutine_start(world.environment->scheduler, "delete", delete_now, NULL);
    if (waitpid(world.client, &world.client_status, WNOHANG) != 0)
        coroutine_start(world.environment->scheduler, "stop", stop, NULL);
    else
        environment_timer_arm(world.environment, timer, environment_event_now_ns() + 2000000);
}

static void begin(void *argument)
{
    struct export_status status;
    const char *why = NULL;
    int *go = argument;
    assert_int_equal(exports_create(world.exports, &world.options, &status, &why), 0);
    assert_int_equal(exports_create(world.exports, &world.options, &status, &why), -EEXIST);
    assert_int_equal(status.size_bytes, LUN_BYTES);
    close(*go);
    on_timer(&world.timer);
}

static void run(void (*client)(void))
{
    int go[2];
    char byte;
    assert_int_equal(pipe2(go, O_CLOEXEC), 0);
    fflush(stdout);
    world.client = fork();
    if (world.client == 0) {
        close(go[1]);
        alarm(60);
        if (read(go[0], &byte, 1) == 0)
            client();
        _exit(0);
    }
    close(go[0]);
    world.exports =
        exports_new(&(struct exports_config){.volume = &world.fake.volume, .luns = &world.luns});
    world.timer.fire = on_timer;
    world.fake.on_release = note_waits; // an export that is being closed is still listed
    coroutine_start(world.environment->scheduler, "begin", begin, &go[1]);
    environment_event_run(world.environment);
    assert_true(WIFEXITED(world.client_status));
    assert_int_equal(WEXITSTATUS(world.client_status), 0);
}

// --- the client's side ---------------------------------------------------------------------------

#define EXPECT(condition)                                                                          \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            fprintf(stderr, "%s:%d: not so: %s (errno %d)\n", __FILE__, __LINE__, #condition,      \
                    errno);                                                                        \
            _exit(1);                                                                              \
        }                                                                                          \
    } while (0)

static struct front *connect_with(unsigned queues, bool is_simple)
{
    struct front_options options = {
        .path = world.socket,
        .queues = queues,
        .slots = 64,
        .buffer_bytes = 1 << 20,
        .is_direct = is_simple,
        .features = is_simple ? 1ull << VIRTIO_RING_F_EVENT_IDX : 0,
    };
    struct front *front = front_open(&options);
    front_start(front);
    return front;
}

static uint8_t transfer(struct front *front, uint32_t type, uint64_t sector, size_t length)
{
    return front_do(&front->queues[0], &(struct front_request){type, sector, length});
}

static void fill(uint8_t *bytes, size_t length, unsigned seed)
{
    for (size_t i = 0; i < length; i++)
        bytes[i] = (uint8_t)((i + seed) * 2654435761u >> 13);
}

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
    front_stop(front);
    front_close(front);
}

static void writes_are_flushed_for_a_driver_that_cannot(void **state)
{
    (void)state;
    run(client_cannot_flush);
    assert_int_equal(world.fake.syncs, 2);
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

// While a guest is moved its hypervisor must know which pages the disk writes to. Returns the log.
static const uint8_t *log_writes(struct front *front)
{
    enum { LOG_BYTES = 1 << 20 }; // for 32 GiB
    int memory = memfd_create("log", MFD_CLOEXEC);
    EXPECT(ftruncate(memory, LOG_BYTES) == 0);
    const uint8_t *log = mmap(NULL, LOG_BYTES, PROT_READ, MAP_SHARED, memory, 0);
    struct vhost_user_log place = {LOG_BYTES, 0};
    uint64_t answer, features = front->features | 1ull << VHOST_F_LOG_ALL;
    front_ask(front, VHOST_USER_SET_LOG_BASE, &place, sizeof(place), memory, &answer,
              sizeof(answer), NULL);
    front_ask(front, VHOST_USER_SET_FEATURES, &features, sizeof(features), -1, NULL, 0, NULL);
    close(memory);
    return log;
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

// --- hostile guests ------------------------------------------------------------------------------

static void is_cut_off(struct front *front)
{
    struct pollfd polled = {.fd = front->socket, .events = POLLIN};
    front_kick(&front->queues[0]);
    EXPECT(poll(&polled, 1, 10000) == 1 && (polled.revents & POLLHUP) != 0);
}

static void loop(struct front_queue *queue)
{
    queue->descriptors[0].flags = VRING_DESC_F_NEXT;
    queue->descriptors[0].len = 16;
    queue->descriptors[0].next = 0;
}
static void far_buffer(struct front_queue *queue)
{
    queue->descriptors[0].flags = 0;
    queue->descriptors[0].addr = 0x1000;
}
static void far_table(struct front_queue *queue)
{
    queue->descriptors[0].addr = UINT64_MAX - 8;
}
static void table_of_no_length(struct front_queue *queue)
{
    queue->descriptors[0].len = 17;
}
static void huge_length(struct front_queue *queue)
{
    queue->descriptors[0].flags = 0;
    queue->descriptors[0].len = UINT32_MAX;
}
// The table that the descriptor stands in.
static void table_in_itself(struct front_queue *queue)
{
    queue->descriptors[0].addr = front_guest_address(queue->front, queue->descriptors);
}
static void no_status(struct front_queue *queue)
{
    queue->descriptors[0].flags = 0;
    queue->descriptors[0].len = 16;
}
static void head_too_large(struct front_queue *queue)
{
    queue->available->ring[0] = 64;
}
static void index_too_far(struct front_queue *queue)
{
    queue->next_available = 1000;
}

// The pages of its memory vanish under the daemon.
static void client_pulls_its_memory_away(void)
{
    struct front *front = connect_with(1, false);
    struct vhost_vring_state ring = {0, 0};
    EXPECT(transfer(front, VIRTIO_BLK_T_IN, 0, 512) == VIRTIO_BLK_S_OK);
    EXPECT(ftruncate(front->memory_descriptor, 0) == 0);
    front->options.may_fail = true; // it may be cut off between any two of these
    // The ring is looked at anew.
    front_ask(front, VHOST_USER_SET_VRING_ENABLE, &ring, sizeof(ring), -1, NULL, 0, NULL);
    ring.num = 1;
    front_ask(front, VHOST_USER_SET_VRING_ENABLE, &ring, sizeof(ring), -1, NULL, 0, NULL);
    front_close(front);
    front = connect_with(1, false);
    EXPECT(transfer(front, VIRTIO_BLK_T_IN, 0, 512) == VIRTIO_BLK_S_OK);
    front_stop(front);
    front_close(front);
}

static void vanished_memory_hurts_its_owner_alone(void **state)
{
    (void)state;
    run(client_pulls_its_memory_away);
    assert_int_equal(world.status.lane_reads, 2);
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

// --- no space ------------------------------------------------------------------------------------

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

static void (*const hostilities[])(struct front_queue *queue) = {
    loop,        table_in_itself, far_buffer,     far_table,    table_of_no_length,
    huge_length, no_status,       head_too_large, index_too_far};

static void client_is_hostile(void)
{
    struct front_request request = {VIRTIO_BLK_T_IN, 0, 512};
    for (unsigned i = 0; i < sizeof(hostilities) / sizeof(hostilities[0]); i++) {
        struct front *front = connect_with(1, false);
        front_submit(&front->queues[0], front_take_slot(&front->queues[0]), &request);
        hostilities[i](&front->queues[0]);
        is_cut_off(front);
        front_close(front);
    }
    struct front *front = connect_with(1, false);
    EXPECT(transfer(front, VIRTIO_BLK_T_IN, 0, 512) == VIRTIO_BLK_S_OK);
    front_close(front);
}

static void hostile_guests_are_cut_off(void **state)
{
    (void)state;
    run(client_is_hostile);
    assert_int_equal(world.status.lane_reads, 1);
}

// Messages that make no sense end the connection, and nothing else.
static void client_speaks_nonsense(void)
{
    static const struct {
        uint32_t request, size;
        uint64_t payload[5];
    } messages[] = {
        {VHOST_USER_SET_MEM_TABLE, 32, {1, 0, 4096, 0}},
        {VHOST_USER_SET_VRING_NUM, 8, {9}},
        {VHOST_USER_SET_VRING_NUM, 8, {4096ull << 32}},
        {VHOST_USER_SET_VRING_NUM, 4, {0}},
        {VHOST_USER_SET_FEATURES, 8, {UINT64_MAX}},
        {VHOST_USER_SET_VRING_KICK, 8, {0}},
        {VHOST_USER_SET_INFLIGHT_FD, 20, {0}},
        {VHOST_USER_SET_LOG_BASE, 16, {4096}},
        {VHOST_USER_REM_MEM_REG, 40, {0}},
        {99, 0, {0}},
        {VHOST_USER_GET_FEATURES, 4096, {0}},
    };
    for (unsigned i = 0; i < sizeof(messages) / sizeof(messages[0]); i++) {
        struct front_options options = {
            .path = world.socket, .queues = 1, .slots = 64, .buffer_bytes = BLOCK};
        struct front *front = front_open(&options);
        struct pollfd polled = {.fd = front->socket, .events = POLLIN};
        struct vhost_user_header header = {messages[i].request, VHOST_USER_VERSION,
                                           messages[i].size};
        uint8_t bytes[sizeof(header) + sizeof(messages[i].payload)];
        size_t size = messages[i].size < 40 ? messages[i].size : 40;
        memcpy(bytes, &header, sizeof(header));
        memcpy(bytes + sizeof(header), messages[i].payload, size);
        EXPECT(send(front->socket, bytes, sizeof(header) + size, MSG_NOSIGNAL) > 0);
        if (poll(&polled, 1, 10000) != 1 || (polled.revents & POLLHUP) == 0) {
            fprintf(stderr, "message %u was taken\n", i);
            _exit(1);
        }
        front_close(front);
    }
}

static void nonsense_ends_the_connection(void **state)
{
    (void)state;
    run(client_speaks_nonsense);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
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
        TEST(hostile_guests_are_cut_off),
        TEST(nonsense_ends_the_connection),
        TEST(vanished_memory_hurts_its_owner_alone),
        TEST(limits_are_kept),
        TEST(requests_wait_for_space),
        TEST(a_long_write_is_complete_after_waiting),
        TEST(waiting_requests_outlive_a_pause),
        TEST(rings_may_be_larger_than_announced),
        TEST(an_older_inflight_region_is_accepted),
        TEST(waiting_requests_fail_with_their_disk),
        TEST(waiting_requests_do_not_move),
        TEST(a_disk_may_fail_instead),
        TEST(written_pages_are_logged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

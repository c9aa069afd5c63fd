// SPDX-License-Identifier: Apache-2.0
// An exported disk with a guest or a front end that breaks the rules.
#include <fcntl.h>
#include <linux/vhost.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include "base/virtio/vhost_user.h"
#include "base/virtio/virtio_block.h"
#include "tests/unit/fs/export/export_world.h"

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
    const struct CMUnitTest tests[] = {
        TEST(hostile_guests_are_cut_off),
        TEST(nonsense_ends_the_connection),
        TEST(vanished_memory_hurts_its_owner_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

// SPDX-License-Identifier: Apache-2.0
// A guest's memory and a device that serves the ring in it. The script is one byte of features and
// then the memory itself. What must hold beside "no crash": whatever a request names can be
// touched.
#include <linux/virtio_blk.h>
#include <string.h>

#include "base/virtio/virtio_block.h"
#include "base/virtio/virtio_ring.h"
#include "tests/fuzz/fuzz.h"

enum { RING_SIZE = 8, MEMORY_BYTES = 4096, EVENT_INDEX = 1, INDIRECT = 2, INFLIGHT = 4 };

// How the guest uses it, if it is sane.
struct memory {
    struct vring_desc descriptors[RING_SIZE];
    uint16_t available[2 + RING_SIZE + 1], padding;
    struct {
        uint16_t flags, index;
        struct vring_used_elem ring[RING_SIZE];
        uint16_t event;
    } used;
    struct vring_desc table[4];
    struct virtio_blk_outhdr header;
    struct virtio_blk_discard_write_zeroes range;
    uint8_t status;
    _Alignas(64) uint8_t inflight[256];
    uint8_t data[2048];
};
_Static_assert(sizeof(struct memory) <= MEMORY_BYTES, "memory");

static const uint64_t guest_base = 0x10000, user_base = 0x7000000;

static const char *const marks[] = {
    "a read",
    "a write",
    "a flush",
    "a discard",
    "zeros",
    "a request that decoding answers",
    "a broken ring",
    "no request",
    "a request of a process that has died",
    NULL,
};
enum { MARK_BROKEN = VIRTIO_BLOCK_ANSWERED + 1, MARK_NO_REQUEST, MARK_RESUMED };

static void touch(const struct virtio_block_request *request)
{
    uint8_t sum = 0;
    for (unsigned i = 0; i < request->vector_count; i++) {
        const uint8_t *bytes = request->vectors[i].iov_base;
        for (size_t at = 0; at < request->vectors[i].iov_len; at++)
            sum ^= bytes[at];
    }
    *request->status = sum;
}

static uint64_t serve(struct virtio_ring *ring)
{
    struct virtio_block_disk disk = {.size_bytes = 1 << 20, .queue_count = 1, .serial = "fuzz"};
    struct virtio_chain chain;
    struct virtio_block_request request;
    uint64_t reached = ring->resumed_count > 0 ? 1 << MARK_RESUMED : 0;
    for (unsigned i = 0; i < 4 * RING_SIZE && virtio_ring_take(ring, &chain); i++) {
        if (virtio_block_decode(&disk, &chain, &request) != NULL)
            return reached | 1 << MARK_NO_REQUEST;
        reached |= 1 << request.kind;
        touch(&request);
        virtio_ring_give(ring, chain.head, 1);
        virtio_ring_publish(ring);
    }
    virtio_ring_sleep(ring);
    return ring->problem != NULL ? reached | 1 << MARK_BROKEN : reached;
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    static _Alignas(4096) uint8_t memory[MEMORY_BYTES];
    static struct virtio_ring ring;
    struct guest_memory guest = {0};
    struct fuzz_script script = {bytes, length};
    uint8_t features = fuzz_take_byte(&script);
    fuzz_take(&script, memory, sizeof(memory));
    // Two regions side by side: a buffer may lie across them.
    const size_t border = sizeof(memory) - 512;
    guest_memory_add(&guest, &(struct guest_region){guest_base, user_base, border, memory});
    guest_memory_add(&guest,
                     &(struct guest_region){guest_base + border, 0x100000, 512, memory + border});
    struct virtio_ring_place place = {
        .size = RING_SIZE,
        .descriptors = user_base + offsetof(struct memory, descriptors),
        .available = user_base + offsetof(struct memory, available),
        .used = user_base + offsetof(struct memory, used),
        .has_event_index = (features & EVENT_INDEX) != 0,
        .has_indirect = (features & INDIRECT) != 0,
    };
    if ((features & INFLIGHT) != 0)
        place.inflight =
            (struct virtio_inflight *)(void *)(memory + offsetof(struct memory, inflight));
    return virtio_ring_open(&ring, &guest, &place) ? serve(&ring) : 1 << MARK_BROKEN;
}

static uint64_t address(size_t offset)
{
    return guest_base + offset;
}

// One request of each kind, through an indirect table; then a loop, one without a status, one that
// a process before this one had taken, and a table that names itself.
static size_t seed(unsigned number, uint8_t *bytes)
{
    static const uint32_t types[] = {
        VIRTIO_BLK_T_IN,           VIRTIO_BLK_T_OUT,    VIRTIO_BLK_T_FLUSH, VIRTIO_BLK_T_DISCARD,
        VIRTIO_BLK_T_WRITE_ZEROES, VIRTIO_BLK_T_GET_ID, VIRTIO_BLK_T_IN,    VIRTIO_BLK_T_IN,
        VIRTIO_BLK_T_IN,           VIRTIO_BLK_T_IN};
    enum { LOOP = 6, NO_STATUS = 7, RESUMED = 8, TABLE_IN_ITSELF = 9 };
    struct memory memory = {.range = {.num_sectors = 8}};
    if (number >= sizeof(types) / sizeof(types[0]))
        return 0;
    bool is_range = number == 3 || number == 4;
    bool is_in = types[number] == VIRTIO_BLK_T_IN || types[number] == VIRTIO_BLK_T_GET_ID;
    memory.header.type = types[number];
    memory.table[0] = (struct vring_desc){address(offsetof(struct memory, header)), 16, 1, 1};
    memory.table[1] = (struct vring_desc){
        address(is_range ? offsetof(struct memory, range) : offsetof(struct memory, data)),
        is_range ? 16 : 512, (uint16_t)(is_in ? 3 : 1), 2};
    memory.table[2] = (struct vring_desc){address(offsetof(struct memory, status)), 1, 2, 0};
    if (number == LOOP)
        memory.table[1].next = 1;
    if (number == NO_STATUS)
        memory.table[0].flags = 0;
    memory.descriptors[0] = (struct vring_desc){address(offsetof(struct memory, table)),
                                                sizeof(memory.table), VRING_DESC_F_INDIRECT, 0};
    if (number == TABLE_IN_ITSELF)
        memory.descriptors[0].addr = guest_base;
    memory.available[1] = 1;
    if (number == RESUMED) {
        struct virtio_inflight inflight = {.version = 1, .entry_count = RING_SIZE};
        struct virtio_inflight_entry taken = {.is_in_flight = 1};
        memcpy(memory.inflight, &inflight, sizeof(inflight));
        memcpy(memory.inflight + sizeof(inflight), &taken, sizeof(taken));
    }
    bytes[0] = number == RESUMED ? INDIRECT | INFLIGHT : INDIRECT | EVENT_INDEX;
    memcpy(bytes + 1, &memory, sizeof(memory));
    return 1 + sizeof(memory);
}

const struct fuzz_target fuzz_target = {.name = "ring", .run = run, .seed = seed, .marks = marks};

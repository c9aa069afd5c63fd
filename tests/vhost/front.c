// SPDX-License-Identifier: Apache-2.0
#include "tests/vhost/front.h"

#include <errno.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/virtio/vhost_user.h"

enum { PAGE = 4096, MESSAGE_BYTES = sizeof(struct vhost_user_header) + VHOST_USER_PAYLOAD_MAX };

// Where the guest finds its memory: not at 0, and not where this process has it.
static const uint64_t guest_base = 0x100000000;

static const uint64_t wanted_features =
    1ull << VIRTIO_F_VERSION_1 | 1ull << VIRTIO_RING_F_INDIRECT_DESC |
    1ull << VIRTIO_RING_F_EVENT_IDX | 1ull << VHOST_USER_F_PROTOCOL_FEATURES |
    1ull << VIRTIO_BLK_F_FLUSH | 1ull << VIRTIO_BLK_F_MQ | 1ull << VIRTIO_BLK_F_DISCARD |
    1ull << VIRTIO_BLK_F_WRITE_ZEROES | 1ull << VIRTIO_BLK_F_RO | 1ull << VIRTIO_BLK_F_BLK_SIZE |
    1ull << VIRTIO_BLK_F_SEG_MAX | 1ull << VIRTIO_BLK_F_TOPOLOGY;

static const uint64_t wanted_protocol_features =
    1ull << VHOST_USER_PROTOCOL_F_MQ | 1ull << VHOST_USER_PROTOCOL_F_CONFIG |
    1ull << VHOST_USER_PROTOCOL_F_REPLY_ACK | 1ull << VHOST_USER_PROTOCOL_F_INFLIGHT_SHMFD;

__attribute__((format(printf, 1, 2), noreturn)) static void die(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    fputs("front end: ", stderr);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    exit(1);
}

static void need(bool is_good, const char *what)
{
    if (!is_good)
        die("%s: %s", what, strerror(errno));
}

// --- messages ----------------------------------------------------------------------------------

static bool send_message(struct front *front, const void *bytes, size_t length, int descriptor)
{
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(sizeof(int))];
    } control = {0};
    struct iovec vector = {(void *)(uintptr_t)bytes, length};
    struct msghdr message = {.msg_iov = &vector, .msg_iovlen = 1};
    if (descriptor >= 0) {
        message.msg_control = control.space;
        message.msg_controllen = sizeof(control.space);
        control.header.cmsg_len = CMSG_LEN(sizeof(int));
        control.header.cmsg_level = SOL_SOCKET;
        control.header.cmsg_type = SCM_RIGHTS;
        memcpy(CMSG_DATA(&control.header), &descriptor, sizeof(int));
    }
    return sendmsg(front->socket, &message, MSG_NOSIGNAL) == (ssize_t)length;
}

static bool receive_exactly(struct front *front, void *bytes, size_t length, int *descriptor)
{
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(sizeof(int))];
    } control = {0};
    struct iovec vector = {bytes, length};
    struct msghdr message = {.msg_iov = &vector,
                             .msg_iovlen = 1,
                             .msg_control = control.space,
                             .msg_controllen = sizeof(control.space)};
    if (length == 0)
        return true;
    if (recvmsg(front->socket, &message, MSG_WAITALL | MSG_CMSG_CLOEXEC) != (ssize_t)length)
        return false;
    const struct cmsghdr *header = CMSG_FIRSTHDR(&message);
    if (header != NULL && header->cmsg_type == SCM_RIGHTS && descriptor != NULL)
        memcpy(descriptor, CMSG_DATA(header), sizeof(int));
    return true;
}

static bool take_answer(struct front *front, uint32_t request, void *answer, uint32_t answer_bytes,
                        int *descriptor)
{
    struct vhost_user_header header;
    if (!receive_exactly(front, &header, sizeof(header), descriptor))
        return false;
    if (header.request != request || header.size != answer_bytes)
        die("request %u: an answer to %u with %u bytes, not %u", request, header.request,
            header.size, answer_bytes);
    return receive_exactly(front, answer, answer_bytes, descriptor);
}

bool front_ask(struct front *front, uint32_t request, const void *payload, uint32_t size,
               int descriptor, void *answer, uint32_t answer_bytes, int *answer_descriptor)
{
    uint8_t bytes[MESSAGE_BYTES];
    bool wants_ack =
        answer == NULL && (front->protocol_features >> VHOST_USER_PROTOCOL_F_REPLY_ACK & 1) != 0;
    struct vhost_user_header header = {
        .request = request,
        .flags = VHOST_USER_VERSION | (wants_ack ? VHOST_USER_NEED_REPLY : 0),
        .size = size,
    };
    uint64_t ack = 0;
    memcpy(bytes, &header, sizeof(header));
    if (size > 0)
        memcpy(bytes + sizeof(header), payload, size);
    bool is_good = send_message(front, bytes, sizeof(header) + size, descriptor);
    if (is_good && answer != NULL)
        is_good = take_answer(front, request, answer, answer_bytes, answer_descriptor);
    else if (is_good && wants_ack)
        is_good = take_answer(front, request, &ack, sizeof(ack), NULL) && ack == 0;
    if (!is_good && !front->options.may_fail)
        die("request %u was refused, or the other side hung up", request);
    return is_good;
}

static uint64_t ask_number(struct front *front, uint32_t request)
{
    uint64_t number = 0;
    front_ask(front, request, NULL, 0, -1, &number, sizeof(number), NULL);
    return number;
}

static bool tell_number(struct front *front, uint32_t request, uint64_t number, int descriptor)
{
    return front_ask(front, request, &number, sizeof(number), descriptor, NULL, 0, NULL);
}

static bool tell_state(struct front *front, uint32_t request, unsigned index, unsigned number)
{
    struct vhost_vring_state state = {index, number};
    return front_ask(front, request, &state, sizeof(state), -1, NULL, 0, NULL);
}

// --- memory ------------------------------------------------------------------------------------

//   queue: descriptors | available | used | slots: indirect table, header, status | buffers

static size_t ring_bytes(const struct front *front)
{
    // Direct descriptors: three a request.
    size_t size = front->options.slots * (front->options.is_direct ? 4 : 1);
    return (size * 16 + PAGE - 1) / PAGE * PAGE + 2 * PAGE * ((size * 8 + 6) / PAGE + 1);
}

static unsigned ring_size(const struct front *front)
{
    return front->options.slots * (front->options.is_direct ? 4 : 1);
}

struct slot {
    struct vring_desc table[4];
    struct virtio_blk_outhdr header;
    uint8_t status;
    uint8_t reserved[47];
};

static uint8_t *queue_memory(const struct front_queue *queue)
{
    return queue->front->memory + queue->index * queue->front->queue_bytes;
}

static struct slot *slot_of(struct front_queue *queue, int slot)
{
    return (struct slot *)(void *)(queue_memory(queue) + ring_bytes(queue->front)) + slot;
}

void *front_buffer(struct front_queue *queue, int slot)
{
    size_t slots_bytes = queue->front->options.slots * sizeof(struct slot);
    size_t before = ring_bytes(queue->front) + (slots_bytes + PAGE - 1) / PAGE * PAGE;
    return queue_memory(queue) + before + (size_t)slot * queue->front->options.buffer_bytes;
}

uint64_t front_guest_address(const struct front *front, const void *pointer)
{
    return guest_base + (uint64_t)((const uint8_t *)pointer - front->memory);
}

static void memory_make(struct front *front)
{
    const struct front_options *options = &front->options;
    size_t slots_bytes = options->slots * sizeof(struct slot);
    front->queue_bytes = ring_bytes(front) + (slots_bytes + PAGE - 1) / PAGE * PAGE +
                         options->slots * options->buffer_bytes;
    front->queue_bytes = (front->queue_bytes + PAGE - 1) / PAGE * PAGE;
    front->memory_bytes = front->queue_bytes * options->queues;
    front->memory_descriptor = memfd_create("guest", MFD_CLOEXEC);
    need(front->memory_descriptor >= 0 &&
             ftruncate(front->memory_descriptor, (off_t)front->memory_bytes) == 0,
         "memory");
    front->memory = mmap(NULL, front->memory_bytes, PROT_READ | PROT_WRITE, MAP_SHARED,
                         front->memory_descriptor, 0);
    need(front->memory != MAP_FAILED, "memory");
}

static bool memory_tell(struct front *front)
{
    struct vhost_user_memory memory = {
        .count = 1,
        .regions = {{guest_base, front->memory_bytes, (uintptr_t)front->memory, 0}},
    };
    uint32_t size = offsetof(struct vhost_user_memory, regions) + sizeof(memory.regions[0]);
    return front_ask(front, VHOST_USER_SET_MEM_TABLE, &memory, size, front->memory_descriptor, NULL,
                     0, NULL);
}

// --- life --------------------------------------------------------------------------------------

static bool negotiate(struct front *front)
{
    uint64_t offered = ask_number(front, VHOST_USER_GET_FEATURES);
    front->features = offered & wanted_features & ~front->options.features;
    uint64_t protocol = ask_number(front, VHOST_USER_GET_PROTOCOL_FEATURES);
    protocol &= wanted_protocol_features;
    if (!tell_number(front, VHOST_USER_SET_PROTOCOL_FEATURES, protocol, -1))
        return false;
    front->protocol_features = protocol;
    if (front->options.queues > 1 &&
        ask_number(front, VHOST_USER_GET_QUEUE_NUM) < front->options.queues)
        die("the disk has fewer than %u queues", front->options.queues);
    return true;
}

static bool read_config(struct front *front)
{
    // What all versions of the specification have.
    struct vhost_user_config answer;
    struct vhost_user_config asked = {
        .size = offsetof(struct virtio_blk_config, max_secure_erase_sectors),
    };
    uint32_t size = offsetof(struct vhost_user_config, bytes) + asked.size;
    if (!front_ask(front, VHOST_USER_GET_CONFIG, &asked, size, -1, &answer, size, NULL))
        return false;
    memcpy(&front->config, answer.bytes, asked.size);
    return true;
}

static bool connect_and_negotiate(struct front *front)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    need(strlen(front->options.path) < sizeof(address.sun_path), "path");
    strcpy(address.sun_path, front->options.path);
    front->protocol_features = 0;
    front->socket = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (connect(front->socket, (struct sockaddr *)&address, sizeof(address)) == 0 &&
        negotiate(front) && tell_number(front, VHOST_USER_SET_FEATURES, front->features, -1) &&
        read_config(front) && front_ask(front, VHOST_USER_SET_OWNER, NULL, 0, -1, NULL, 0, NULL))
        return true;
    if (!front->options.may_fail)
        die("%s: %s", front->options.path, strerror(errno));
    close(front->socket);
    front->socket = -1;
    return false;
}

struct front *front_open(const struct front_options *options)
{
    struct front *front = calloc(1, sizeof(*front));
    need(front != NULL, "memory");
    front->options = *options;
    front->inflight_descriptor = -1;
    if (connect_and_negotiate(front)) {
        memory_make(front);
        return front;
    }
    free(front);
    return NULL;
}

static bool inflight_exchange(struct front *front)
{
    struct vhost_user_inflight asked = {.queues = (uint16_t)front->options.queues,
                                        .queue_size = (uint16_t)ring_size(front)};
    if (front->options.announced_size != 0)
        asked.queue_size = front->options.announced_size;
    struct vhost_user_inflight region = asked;
    if ((front->protocol_features >> VHOST_USER_PROTOCOL_F_INFLIGHT_SHMFD & 1) == 0)
        return true;
    if (front->inflight_descriptor < 0) {
        if (!front_ask(front, VHOST_USER_GET_INFLIGHT_FD, &asked, sizeof(asked), -1, &region,
                       sizeof(region), &front->inflight_descriptor))
            return false;
        front->inflight_bytes = region.mmap_size;
    }
    region.mmap_size = front->inflight_bytes;
    return front_ask(front, VHOST_USER_SET_INFLIGHT_FD, &region, sizeof(region),
                     front->inflight_descriptor, NULL, 0, NULL);
}

static bool queue_start(struct front_queue *queue)
{
    struct front *front = queue->front;
    struct vhost_vring_addr address = {
        .index = queue->index,
        .desc_user_addr = (uintptr_t)queue->descriptors,
        .avail_user_addr = (uintptr_t)queue->available,
        .used_user_addr = (uintptr_t)queue->used,
    };
    // After a back end that vanished: what it had taken stands in the inflight region.
    return tell_state(front, VHOST_USER_SET_VRING_NUM, queue->index, ring_size(front)) &&
           tell_state(front, VHOST_USER_SET_VRING_BASE, queue->index, queue->used->idx) &&
           front_ask(front, VHOST_USER_SET_VRING_ADDR, &address, sizeof(address), -1, NULL, 0,
                     NULL) &&
           tell_number(front, VHOST_USER_SET_VRING_KICK, queue->index, queue->kick) &&
           tell_number(front, VHOST_USER_SET_VRING_CALL, queue->index, queue->call) &&
           tell_state(front, VHOST_USER_SET_VRING_ENABLE, queue->index, 1);
}

static void queue_init(struct front *front, unsigned index)
{
    struct front_queue *queue = &front->queues[index];
    unsigned size = ring_size(front);
    queue->front = front;
    queue->index = index;
    uint8_t *memory = queue_memory(queue);
    queue->descriptors = (struct vring_desc *)(void *)memory;
    memory += (size * 16 + PAGE - 1) / PAGE * PAGE;
    queue->available = (struct vring_avail *)(void *)memory;
    memory += PAGE * ((size * 8 + 6) / PAGE + 1);
    queue->used = (struct vring_used *)(void *)memory;
    queue->kick = eventfd(0, EFD_CLOEXEC);
    queue->call = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    for (unsigned slot = 0; slot < front->options.slots; slot++)
        queue->free_slots[slot / 64] |= 1ull << slot % 64;
    queue->next_available = queue->available->idx;
    queue->next_used = queue->used->idx;
}

static bool give_rings(struct front *front)
{
    bool is_good = memory_tell(front) && inflight_exchange(front);
    for (unsigned i = 0; is_good && i < front->options.queues; i++)
        is_good = queue_start(&front->queues[i]);
    return is_good;
}

void front_start(struct front *front)
{
    for (unsigned i = 0; i < front->options.queues; i++)
        queue_init(front, i);
    give_rings(front);
}

bool front_resume(struct front *front)
{
    if (front->socket >= 0)
        close(front->socket);
    return connect_and_negotiate(front) && give_rings(front);
}

bool front_is_alive(const struct front *front)
{
    struct pollfd polled = {.fd = front->socket, .events = POLLIN};
    return poll(&polled, 1, 0) == 0;
}

void front_stop(struct front *front)
{
    for (unsigned i = 0; i < front->options.queues; i++) {
        struct vhost_vring_state state = {i, 0}, answer;
        front_ask(front, VHOST_USER_GET_VRING_BASE, &state, sizeof(state), -1, &answer,
                  sizeof(answer), NULL);
    }
}

void front_close(struct front *front)
{
    for (unsigned i = 0; i < front->options.queues; i++) {
        if (front->queues[i].front == NULL)
            continue;
        close(front->queues[i].kick);
        close(front->queues[i].call);
    }
    if (front->socket >= 0)
        close(front->socket);
    if (front->inflight_descriptor >= 0)
        close(front->inflight_descriptor);
    munmap(front->memory, front->memory_bytes);
    close(front->memory_descriptor);
    free(front);
}

// --- requests ----------------------------------------------------------------------------------

int front_take_slot(struct front_queue *queue)
{
    for (unsigned word = 0; word < FRONT_SLOTS_MAX / 64; word++) {
        if (queue->free_slots[word] == 0)
            continue;
        int bit = __builtin_ctzll(queue->free_slots[word]);
        queue->free_slots[word] &= queue->free_slots[word] - 1;
        return (int)word * 64 + bit;
    }
    return -1;
}

static bool is_to_disk(uint32_t type)
{
    return type == VIRTIO_BLK_T_OUT || type == VIRTIO_BLK_T_DISCARD ||
           type == VIRTIO_BLK_T_WRITE_ZEROES;
}

void front_submit(struct front_queue *queue, int index, const struct front_request *request)
{
    struct front *front = queue->front;
    struct slot *slot = slot_of(queue, index);
    struct vring_desc *table =
        front->options.is_direct ? queue->descriptors + index * 4 : slot->table;
    uint16_t next = front->options.is_direct ? (uint16_t)(index * 4) : 0;
    unsigned count = 0;
    slot->header = (struct virtio_blk_outhdr){.type = request->type, .sector = request->sector};
    slot->status = 0xff;
    table[count++] = (struct vring_desc){front_guest_address(front, &slot->header),
                                         sizeof(slot->header), VRING_DESC_F_NEXT, 0};
    if (request->length > 0)
        table[count++] = (struct vring_desc){
            front_guest_address(front, front_buffer(queue, index)), (uint32_t)request->length,
            (uint16_t)(VRING_DESC_F_NEXT | (is_to_disk(request->type) ? 0 : VRING_DESC_F_WRITE)),
            0};
    table[count++] =
        (struct vring_desc){front_guest_address(front, &slot->status), 1, VRING_DESC_F_WRITE, 0};
    for (unsigned i = 0; i + 1 < count; i++)
        table[i].next = (uint16_t)(next + i + 1);
    if (!front->options.is_direct)
        queue->descriptors[index] = (struct vring_desc){
            front_guest_address(front, table), count * sizeof(*table), VRING_DESC_F_INDIRECT, 0};
    queue->available->ring[queue->next_available++ % ring_size(front)] =
        (uint16_t)(front->options.is_direct ? index * 4 : index);
}

void front_kick(struct front_queue *queue)
{
    unsigned size = ring_size(queue->front);
    uint16_t before = queue->available->idx, now = queue->next_available;
    uint64_t one = 1;
    __atomic_store_n(&queue->available->idx, now, __ATOMIC_RELEASE);
    __atomic_thread_fence(__ATOMIC_SEQ_CST);
    bool is_wanted = (__atomic_load_n(&queue->used->flags, __ATOMIC_RELAXED) & 1) == 0;
    if ((queue->front->features >> VIRTIO_RING_F_EVENT_IDX & 1) != 0) {
        const uint16_t *event = (const uint16_t *)(const void *)&queue->used->ring[size];
        is_wanted = vring_need_event(__atomic_load_n(event, __ATOMIC_RELAXED), now, before);
    }
    if (!is_wanted || now == before)
        return;
    queue->kicks++;
    need(write(queue->kick, &one, sizeof(one)) == sizeof(one), "kick");
}

int front_reap(struct front_queue *queue, uint8_t *status)
{
    unsigned size = ring_size(queue->front);
    if (__atomic_load_n(&queue->used->idx, __ATOMIC_ACQUIRE) == queue->next_used)
        return -1;
    uint32_t id = queue->used->ring[queue->next_used++ % size].id;
    int slot = (int)(queue->front->options.is_direct ? id / 4 : id);
    if (slot >= (int)queue->front->options.slots ||
        (queue->free_slots[slot / 64] >> slot % 64 & 1) != 0)
        die("queue %u: request %u was not in flight", queue->index, id);
    queue->free_slots[slot / 64] |= 1ull << slot % 64;
    *status = slot_of(queue, slot)->status;
    return slot;
}

static bool has_news(struct front_queue *queue)
{
    return __atomic_load_n(&queue->used->idx, __ATOMIC_ACQUIRE) != queue->next_used;
}

bool front_wait(struct front_queue *queue, int timeout_ms)
{
    struct pollfd polled[] = {{.fd = queue->call, .events = POLLIN},
                              {.fd = queue->front->socket, .events = POLLIN}};
    uint64_t calls;
    while (!has_news(queue)) {
        // Asks for a call at the next completion, and looks again: it may have come just before.
        queue->available->ring[ring_size(queue->front)] = queue->next_used;
        __atomic_thread_fence(__ATOMIC_SEQ_CST);
        if (has_news(queue))
            break;
        if (poll(polled, 2, timeout_ms) == 0 || polled[1].revents != 0)
            return has_news(queue);
        if (read(queue->call, &calls, sizeof(calls)) < 0 && errno != EAGAIN)
            return false;
    }
    return true;
}

uint8_t front_do(struct front_queue *queue, const struct front_request *request)
{
    uint8_t status = VIRTIO_BLK_S_IOERR;
    int slot = front_take_slot(queue);
    if (slot != 0)
        die("front_do beside other requests");
    front_submit(queue, slot, request);
    front_kick(queue);
    while (!front_wait(queue, 60000))
        die("no answer within a minute");
    front_reap(queue, &status);
    return status;
}

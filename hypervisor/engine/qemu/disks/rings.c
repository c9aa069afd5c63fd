// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/disks/rings.h"

#include <linux/virtio_ring.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/host/socket_files.h"
#include "hypervisor/engine/channel/vhost_user_call.h"

static unsigned count_files(const struct rings_message *message)
{
    unsigned count = 0;
    while (count < VHOST_USER_REGIONS_MAX && message->files[count] >= 0)
        count++;
    return count;
}

static void close_files(const struct rings_message *message)
{
    for (unsigned i = count_files(message); i > 0; i--)
        close(message->files[i - 1]);
}

bool rings_message_receive(struct rings_message *message, int socket)
{
    const struct vhost_user_header *header = &message->header;
    memset(message, 0, sizeof(*message));
    if (!socket_files_receive(socket, &message->header, sizeof(*header), message->files,
                              VHOST_USER_REGIONS_MAX, MSG_WAITALL))
        return false;
    if (header->request != 0 && header->size <= VHOST_USER_PAYLOAD_MAX &&
        (header->size == 0 ||
         socket_files_receive(socket, &message->config, header->size, NULL, 0, MSG_WAITALL)))
        return true;
    close_files(message);
    return false;
}

void rings_message_clear(struct rings_message *message)
{
    if (message->header.request != 0)
        close_files(message);
    message->header.request = 0;
}

bool rings_message_pass(const struct rings_message *message, int socket)
{
    uint64_t answer;
    bool has_answer = message->header.request == VHOST_USER_SET_LOG_BASE;
    return message->header.request == 0 ||
           vhost_user_call(socket, &(struct vhost_user_call){.request = message->header.request,
                                                             .payload = &message->config,
                                                             .size = message->header.size,
                                                             .files = message->files,
                                                             .file_count = count_files(message),
                                                             .answer = has_answer ? &answer : NULL,
                                                             .answer_size = sizeof(answer)});
}

struct rings_message *rings_find_place(struct rings *rings, const struct rings_message *message)
{
    // Each message about a ring has its index in the first byte.
    unsigned index = message->state.index & VHOST_USER_RING_MASK;
    struct ring *ring = &rings->each[index % RINGS_MAX];
    struct rings_message *const of_all[VHOST_USER_REQUEST_COUNT] = {
        [VHOST_USER_SET_FEATURES] = &rings->features,
        [VHOST_USER_SET_MEM_TABLE] = &rings->memory,
        [VHOST_USER_SET_LOG_BASE] = &rings->log,
        [VHOST_USER_SET_INFLIGHT_FD] = &rings->inflight};
    struct rings_message *const of_one[VHOST_USER_REQUEST_COUNT] = {
        [VHOST_USER_SET_VRING_NUM] = &ring->size,
        [VHOST_USER_SET_VRING_BASE] = &ring->base,
        [VHOST_USER_SET_VRING_ADDR] = &ring->address,
        [VHOST_USER_SET_VRING_KICK] = &ring->kick,
        [VHOST_USER_SET_VRING_CALL] = &ring->call,
        [VHOST_USER_SET_VRING_ENABLE] = &ring->enable};
    uint32_t request = message->header.request;
    if (request >= VHOST_USER_REQUEST_COUNT)
        return NULL;
    return of_all[request] != NULL ? of_all[request] : index < RINGS_MAX ? of_one[request] : NULL;
}

bool rings_find_answered(const struct rings *rings, unsigned index, uint16_t *count)
{
    const struct rings_message *address = &rings->each[index].address, *table = &rings->memory;
    uint64_t wanted = address->address.used_user_addr + offsetof(struct vring_used, idx);
    if (address->header.request == 0 || table->header.request == 0)
        return false;
    for (unsigned i = 0; i < table->memory.count && i < count_files(table); i++) {
        const struct vhost_user_region *region = &table->memory.regions[i];
        uint64_t offset = wanted - region->user_address;
        if (offset < region->length)
            return pread(table->files[i], count, sizeof(*count),
                         (off_t)(region->mmap_offset + offset)) == sizeof(*count);
    }
    return false;
}

static bool replay_ring(const struct rings *rings, unsigned index, int socket)
{
    const struct ring *ring = &rings->each[index];
    struct rings_message base = ring->base;
    uint16_t answered;
    if (ring->kick.header.request != 0 && rings_find_answered(rings, index, &answered))
        base.state.num = answered;
    return rings_message_pass(&ring->size, socket) && rings_message_pass(&base, socket) &&
           rings_message_pass(&ring->address, socket) && rings_message_pass(&ring->call, socket) &&
           rings_message_pass(&ring->kick, socket) && rings_message_pass(&ring->enable, socket);
}

bool rings_replay(const struct rings *rings, int socket)
{
    bool is_told = rings_message_pass(&rings->features, socket) &&
                   rings_message_pass(&rings->memory, socket) &&
                   rings_message_pass(&rings->log, socket) &&
                   rings_message_pass(&rings->inflight, socket);
    for (unsigned i = 0; i < RINGS_MAX && is_told; i++)
        is_told = replay_ring(rings, i, socket);
    return is_told;
}

void rings_deinit(struct rings *rings)
{
    struct rings_message *const of_all[] = {&rings->features, &rings->memory, &rings->log,
                                            &rings->inflight};
    for (size_t i = 0; i < sizeof(of_all) / sizeof(of_all[0]); i++)
        rings_message_clear(of_all[i]);
    for (unsigned i = 0; i < RINGS_MAX; i++) {
        struct ring *ring = &rings->each[i];
        struct rings_message *const of_one[] = {&ring->size, &ring->base, &ring->address,
                                                &ring->kick, &ring->call, &ring->enable};
        for (size_t j = 0; j < sizeof(of_one) / sizeof(of_one[0]); j++)
            rings_message_clear(of_one[j]);
    }
}

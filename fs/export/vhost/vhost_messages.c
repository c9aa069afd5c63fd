// SPDX-License-Identifier: Apache-2.0
// One function a message of the protocol, and the table of them. Most change what a ring is: they
// stop it, change it, and let it go on.
#include <linux/vhost.h>
#include <linux/virtio_config.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/virtio/virtio_block.h"
#include "fs/export/vhost/vhost_session.h"

static const uint64_t ring_features =
    VHOST_BIT(VIRTIO_F_VERSION_1) | VHOST_BIT(VIRTIO_RING_F_INDIRECT_DESC) |
    VHOST_BIT(VIRTIO_RING_F_EVENT_IDX) | VHOST_BIT(VHOST_F_LOG_ALL) |
    VHOST_BIT(VHOST_USER_F_PROTOCOL_FEATURES);

static const uint64_t protocol_features =
    VHOST_BIT(VHOST_USER_PROTOCOL_F_MQ) | VHOST_BIT(VHOST_USER_PROTOCOL_F_LOG_SHMFD) |
    VHOST_BIT(VHOST_USER_PROTOCOL_F_REPLY_ACK) | VHOST_BIT(VHOST_USER_PROTOCOL_F_BACKEND_REQ) |
    VHOST_BIT(VHOST_USER_PROTOCOL_F_CONFIG) | VHOST_BIT(VHOST_USER_PROTOCOL_F_INFLIGHT_SHMFD) |
    VHOST_BIT(VHOST_USER_PROTOCOL_F_CONFIGURE_MEM_SLOTS);

typedef const char *handler(struct vhost_session *session, struct vhost_message *message);

static int keep_descriptor(struct vhost_message *message)
{
    int descriptor = message->descriptor_count > 0 ? message->descriptors[0] : -1;
    message->descriptors[0] = -1;
    return descriptor;
}

// The ring that a message is about. NULL: there is no such ring.
static struct vhost_ring *ring_of(struct vhost_session *session, uint64_t index)
{
    return index < session->queue_count ? &session->rings[index] : NULL;
}

static const char no_ring[] = "a message has an invalid ring index";

// --- features ----------------------------------------------------------------------------------

static void answer_number(struct vhost_message *message, uint64_t number)
{
    message->is_answered = true;
    message->header.size = sizeof(number);
    message->number = number;
}

static const char *get_features(struct vhost_session *session, struct vhost_message *message)
{
    answer_number(message, ring_features | virtio_block_features(&session->disk->block));
    return NULL;
}

static void set_logging(struct vhost_session *session)
{
    bool is_wanted = (session->features & VHOST_BIT(VHOST_F_LOG_ALL)) != 0;
    session->memory.guest.log = is_wanted ? session->log.bytes : NULL;
    session->memory.guest.log_bytes = session->log.length;
}

static const char *set_features(struct vhost_session *session, struct vhost_message *message)
{
    if ((message->number & ~(ring_features | virtio_block_features(&session->disk->block))) != 0)
        return "it requested features that were not offered";
    vhost_session_pause_all(session);
    session->features = message->number;
    set_logging(session);
    return vhost_session_resume_all(session);
}

static const char *get_protocol_features(struct vhost_session *session,
                                         struct vhost_message *message)
{
    (void)session;
    answer_number(message, protocol_features);
    return NULL;
}

static const char *set_protocol_features(struct vhost_session *session,
                                         struct vhost_message *message)
{
    session->protocol_features = message->number & protocol_features;
    return NULL;
}

static const char *get_queue_num(struct vhost_session *session, struct vhost_message *message)
{
    answer_number(message, session->queue_count);
    return NULL;
}

static const char *accept_silently(struct vhost_session *session, struct vhost_message *message)
{
    (void)session, (void)message;
    return NULL;
}

// --- memory ------------------------------------------------------------------------------------

static const char *set_mem_table(struct vhost_session *session, struct vhost_message *message)
{
    const struct vhost_user_memory *table = &message->memory;
    const char *why = NULL;
    if (table->count > VHOST_USER_REGIONS_MAX || table->count > message->descriptor_count)
        return "the memory table has too many regions or too few file descriptors";
    vhost_session_pause_all(session);
    vhost_mappings_clear(&session->memory);
    for (uint32_t i = 0; why == NULL && i < table->count; i++)
        why = vhost_mappings_add(&session->memory, &table->regions[i], message->descriptors[i]);
    return why != NULL ? why : vhost_session_resume_all(session);
}

static const char *get_max_mem_slots(struct vhost_session *session, struct vhost_message *message)
{
    (void)session;
    answer_number(message, GUEST_REGIONS_MAX);
    return NULL;
}

static const char *add_mem_reg(struct vhost_session *session, struct vhost_message *message)
{
    if (message->descriptor_count != 1)
        return "a shared memory region has no file descriptor";
    vhost_session_pause_all(session);
    const char *why =
        vhost_mappings_add(&session->memory, &message->region.region, message->descriptors[0]);
    return why != NULL ? why : vhost_session_resume_all(session);
}

static const char *rem_mem_reg(struct vhost_session *session, struct vhost_message *message)
{
    vhost_session_pause_all(session);
    const char *why = vhost_mappings_remove(&session->memory, &message->region.region);
    return why != NULL ? why : vhost_session_resume_all(session);
}

static const char *set_log_base(struct vhost_session *session, struct vhost_message *message)
{
    struct vhost_mapping log;
    const char *why =
        vhost_mapping_make(&log, message->descriptor_count > 0 ? message->descriptors[0] : -1,
                           message->log.mmap_offset, message->log.mmap_size);
    if (why != NULL)
        return why;
    log.length -= (size_t)(log.bytes - (uint8_t *)log.base);
    vhost_session_pause_all(session);
    vhost_mapping_end(&session->log);
    session->log = log;
    set_logging(session);
    answer_number(message, 0);
    return vhost_session_resume_all(session);
}

// --- what is in flight -------------------------------------------------------------------------

static size_t inflight_first_part_bytes(const struct vhost_user_inflight *inflight)
{
    return virtio_inflight_bytes(inflight->queue_size) * inflight->queues;
}

static size_t inflight_bytes(const struct vhost_user_inflight *inflight)
{
    return virtio_inflight_region_bytes(inflight->queues, inflight->queue_size);
}

static size_t inflight_bytes_to_map(const struct vhost_user_inflight *inflight)
{
    return inflight->mmap_size >= inflight_bytes(inflight) ? inflight_bytes(inflight)
                                                           : inflight_first_part_bytes(inflight);
}

// The front end keeps it over our death.
static const char *get_inflight_fd(struct vhost_session *session, struct vhost_message *message)
{
    struct vhost_user_inflight *inflight = &message->inflight;
    size_t bytes = inflight_bytes(inflight);
    if (inflight->queues > session->queue_count || inflight->queue_size > VIRTIO_RING_SIZE_MAX)
        return "the requested inflight region has too many queues, or queues that are too large";
    int descriptor = memfd_create("lunfs-inflight", MFD_CLOEXEC);
    if (descriptor < 0 || ftruncate(descriptor, (off_t)bytes) != 0) {
        if (descriptor >= 0)
            close(descriptor);
        return "cannot allocate the inflight region";
    }
    inflight->mmap_size = bytes;
    inflight->mmap_offset = 0;
    message->answer_descriptor = descriptor;
    message->is_answered = true;
    message->header.size = sizeof(*inflight);
    return NULL;
}

static const char *set_inflight_fd(struct vhost_session *session, struct vhost_message *message)
{
    const struct vhost_user_inflight *inflight = &message->inflight;
    struct vhost_mapping mapping;
    if (inflight->queues > session->queue_count || inflight->queue_size > VIRTIO_RING_SIZE_MAX)
        return "the inflight region has too many queues, or queues that are too large";
    const char *why =
        vhost_mapping_make(&mapping, message->descriptor_count > 0 ? message->descriptors[0] : -1,
                           inflight->mmap_offset, inflight_bytes_to_map(inflight));
    if (why != NULL)
        return why;
    vhost_session_pause_all(session);
    vhost_mapping_end(&session->inflight);
    session->inflight = mapping;
    session->inflight_queues = inflight->queues;
    session->inflight_size = inflight->queue_size;
    return vhost_session_resume_all(session);
}

// --- one ring ----------------------------------------------------------------------------------

static const char *set_vring_num(struct vhost_session *session, struct vhost_message *message)
{
    struct vhost_ring *ring = ring_of(session, message->state.index);
    if (ring == NULL)
        return no_ring;
    if (message->state.num > VIRTIO_RING_SIZE_MAX)
        return "a ring has more than 1024 entries";
    vhost_session_pause(session, message->state.index);
    ring->place.size = (uint16_t)message->state.num;
    return vhost_session_resume(session, message->state.index);
}

static const char *set_vring_addr(struct vhost_session *session, struct vhost_message *message)
{
    const struct vhost_vring_addr *address = &message->address;
    struct vhost_ring *ring = ring_of(session, address->index);
    if (ring == NULL)
        return no_ring;
    vhost_session_pause(session, address->index);
    ring->place.descriptors = address->desc_user_addr;
    ring->place.available = address->avail_user_addr;
    ring->place.used = address->used_user_addr;
    ring->place.is_logged = (address->flags & VHOST_BIT(VHOST_VRING_F_LOG)) != 0;
    ring->place.log_address = address->log_guest_addr;
    ring->has_address = true;
    ring->is_retired = false;
    return vhost_session_resume(session, address->index);
}

static const char *set_vring_base(struct vhost_session *session, struct vhost_message *message)
{
    struct vhost_ring *ring = ring_of(session, message->state.index);
    if (ring == NULL)
        return no_ring;
    vhost_session_pause(session, message->state.index);
    ring->place.next_available = (uint16_t)message->state.num;
    return vhost_session_resume(session, message->state.index);
}

// Stops the ring until it gets a kick again.
static const char *get_vring_base(struct vhost_session *session, struct vhost_message *message)
{
    unsigned index = message->state.index;
    struct vhost_ring *ring = ring_of(session, index);
    if (ring == NULL)
        return no_ring;
    if (message->state.num == VHOST_USER_LUNFS_KEEP)
        vhost_session_pause(session, index);
    vhost_session_return(session, index);
    vhost_replace_descriptor(&ring->kick, -1);
    message->is_answered = true;
    message->header.size = sizeof(message->state);
    message->state = (struct vhost_vring_state){index, ring->place.next_available};
    return NULL;
}

static const char *set_vring_kick(struct vhost_session *session, struct vhost_message *message)
{
    unsigned index = message->number & VHOST_USER_RING_MASK;
    struct vhost_ring *ring = ring_of(session, index);
    if (ring == NULL)
        return no_ring;
    if ((message->number & VHOST_USER_NO_DESCRIPTOR) != 0 || message->descriptor_count != 1)
        return "a ring has no kick file descriptor, and polling is not supported";
    vhost_session_pause(session, index);
    vhost_replace_descriptor(&ring->kick, keep_descriptor(message));
    ring->is_retired = false;
    return vhost_session_resume(session, index);
}

// While the ring is served: a guest masks its interrupts at any time.
static const char *set_vring_call(struct vhost_session *session, struct vhost_message *message)
{
    unsigned index = message->number & VHOST_USER_RING_MASK;
    struct vhost_ring *ring = ring_of(session, index);
    if (ring == NULL)
        return no_ring;
    int before = ring->call;
    ring->call = keep_descriptor(message);
    if (vhost_session_is_served(session, index))
        export_queue_set_call(session->queues[index], ring->call);
    if (before >= 0)
        close(before);
    vhost_call_guest(ring->call);
    return NULL;
}

static const char *set_vring_enable(struct vhost_session *session, struct vhost_message *message)
{
    struct vhost_ring *ring = ring_of(session, message->state.index);
    if (ring == NULL)
        return no_ring;
    if (message->state.num == 0)
        vhost_session_return(session, message->state.index);
    ring->is_enabled = message->state.num != 0;
    return vhost_session_resume(session, message->state.index);
}

// --- the configuration -------------------------------------------------------------------------

static const char *get_config(struct vhost_session *session, struct vhost_message *message)
{
    struct vhost_user_config *config = &message->config;
    uint8_t bytes[2 * VHOST_USER_CONFIG_BYTES_MAX] = {0};
    if (config->size > VHOST_USER_CONFIG_BYTES_MAX || config->offset > VHOST_USER_CONFIG_BYTES_MAX)
        return "it requested data beyond the device configuration";
    virtio_block_config(&session->disk->block, bytes);
    bytes[VHOST_USER_LUNFS_WAITS_AT] = atomic_load(&session->disk->space.waiting_count) > 0;
    memcpy(config->bytes, bytes + config->offset, config->size);
    message->is_answered = true;
    message->header.size = (uint32_t)(offsetof(struct vhost_user_config, bytes) + config->size);
    return NULL;
}

static const char *set_backend_req_fd(struct vhost_session *session, struct vhost_message *message)
{
    vhost_replace_descriptor(&session->back_channel, keep_descriptor(message));
    return NULL;
}

// --- all messages ------------------------------------------------------------------------------

// Each with the least that its payload must have.
static const struct {
    handler *handle;
    uint32_t size_min;
} requests[VHOST_USER_REQUEST_COUNT] = {
    [VHOST_USER_GET_FEATURES] = {get_features, 0},
    [VHOST_USER_SET_FEATURES] = {set_features, 8},
    [VHOST_USER_SET_OWNER] = {accept_silently, 0},
    [VHOST_USER_RESET_OWNER] = {accept_silently, 0},
    [VHOST_USER_SET_MEM_TABLE] = {set_mem_table, 8},
    [VHOST_USER_SET_LOG_BASE] = {set_log_base, sizeof(struct vhost_user_log)},
    [VHOST_USER_SET_LOG_FD] = {accept_silently, 0},
    [VHOST_USER_SET_VRING_NUM] = {set_vring_num, sizeof(struct vhost_vring_state)},
    [VHOST_USER_SET_VRING_ADDR] = {set_vring_addr, sizeof(struct vhost_vring_addr)},
    [VHOST_USER_SET_VRING_BASE] = {set_vring_base, sizeof(struct vhost_vring_state)},
    [VHOST_USER_GET_VRING_BASE] = {get_vring_base, sizeof(struct vhost_vring_state)},
    [VHOST_USER_SET_VRING_KICK] = {set_vring_kick, 8},
    [VHOST_USER_SET_VRING_CALL] = {set_vring_call, 8},
    [VHOST_USER_SET_VRING_ERR] = {accept_silently, 8},
    [VHOST_USER_GET_PROTOCOL_FEATURES] = {get_protocol_features, 0},
    [VHOST_USER_SET_PROTOCOL_FEATURES] = {set_protocol_features, 8},
    [VHOST_USER_GET_QUEUE_NUM] = {get_queue_num, 0},
    [VHOST_USER_SET_VRING_ENABLE] = {set_vring_enable, sizeof(struct vhost_vring_state)},
    [VHOST_USER_SET_BACKEND_REQ_FD] = {set_backend_req_fd, 0},
    [VHOST_USER_GET_CONFIG] = {get_config, offsetof(struct vhost_user_config, bytes)},
    [VHOST_USER_GET_INFLIGHT_FD] = {get_inflight_fd, offsetof(struct vhost_user_inflight, padding)},
    [VHOST_USER_SET_INFLIGHT_FD] = {set_inflight_fd, offsetof(struct vhost_user_inflight, padding)},
    [VHOST_USER_GET_MAX_MEM_SLOTS] = {get_max_mem_slots, 0},
    [VHOST_USER_ADD_MEM_REG] = {add_mem_reg, sizeof(struct vhost_user_one_region)},
    [VHOST_USER_REM_MEM_REG] = {rem_mem_reg, sizeof(struct vhost_user_one_region)},
};

const char *vhost_session_handle(struct vhost_session *session, struct vhost_message *message)
{
    uint32_t request = message->header.request;
    if (request >= VHOST_USER_REQUEST_COUNT || requests[request].handle == NULL)
        return "unsupported message type";
    if (message->header.size < requests[request].size_min)
        return "a message is too short";
    return requests[request].handle(session, message);
}

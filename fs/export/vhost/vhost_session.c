// SPDX-License-Identifier: Apache-2.0
// When a ring is served and when not, and the life of a session; what the messages say is
// vhost_messages.c.
#include "fs/export/vhost/vhost_session.h"

#include <linux/virtio_blk.h>
#include <linux/virtio_config.h>
#include <sys/socket.h>
#include <unistd.h>

// --- rings -------------------------------------------------------------------------------------

// False if the ring is tracked, but fits neither part of the region (vhost_session.h).
static bool find_inflight(const struct vhost_session *session, unsigned index,
                          struct virtio_ring_place *place)
{
    size_t stride = virtio_inflight_bytes(session->inflight_size), start = 0;
    place->inflight = NULL;
    if (session->inflight.base == NULL || index >= session->inflight_queues)
        return true;
    if (place->size > session->inflight_size) {
        start = stride * session->inflight_queues;
        stride = virtio_inflight_bytes(VIRTIO_RING_SIZE_MAX);
    }
    size_t offset = start + index * stride;
    if (offset + stride > session->inflight.shared_bytes)
        return false;
    place->inflight = (struct virtio_inflight *)(void *)(session->inflight.bytes + offset);
    return true;
}

bool vhost_session_is_ready(const struct vhost_session *session, unsigned index)
{
    const struct vhost_ring *ring = &session->rings[index];
    bool is_enabled =
        ring->is_enabled || (session->features & VHOST_BIT(VHOST_USER_F_PROTOCOL_FEATURES)) == 0;
    return is_enabled && ring->kick >= 0 && ring->has_address && ring->place.size > 0 &&
           session->memory.guest.count > 0;
}

bool vhost_session_is_served(const struct vhost_session *session, unsigned index)
{
    return session->queues[index] != NULL && export_queue_is_started(session->queues[index]);
}

static void stop(struct vhost_session *session, unsigned index, enum export_stop how)
{
    if (vhost_session_is_served(session, index))
        session->rings[index].place.next_available = export_queue_stop(session->queues[index], how);
}

void vhost_session_pause(struct vhost_session *session, unsigned index)
{
    stop(session, index, EXPORT_STOP_PAUSED);
}

void vhost_session_return(struct vhost_session *session, unsigned index)
{
    stop(session, index, EXPORT_STOP_RETURNED);
}

void vhost_session_pause_all(struct vhost_session *session)
{
    for (unsigned i = 0; i < session->queue_count; i++)
        vhost_session_pause(session, i);
}

// Whoever waits for an answer that came while nobody listened looks again.
void vhost_call_guest(int call)
{
    uint64_t one = 1;
    if (call >= 0 && write(call, &one, sizeof(one)) < 0)
        return; // full: it has been called
}

const char *vhost_session_resume(struct vhost_session *session, unsigned index)
{
    struct vhost_ring *ring = &session->rings[index];
    struct virtio_ring_place place = ring->place;
    if (vhost_session_is_served(session, index) || !vhost_session_is_ready(session, index) ||
        atomic_load(&session->disk->is_standby))
        return NULL;
    place.has_event_index = (session->features & VHOST_BIT(VIRTIO_RING_F_EVENT_IDX)) != 0;
    place.has_indirect = (session->features & VHOST_BIT(VIRTIO_RING_F_INDIRECT_DESC)) != 0;
    if (!find_inflight(session, index, &place))
        return "a ring is larger than its inflight region";
    if (session->queues[index] == NULL)
        session->disk->make_queue(session->disk, index);
    bool writes_through = (session->features & VHOST_BIT(VIRTIO_BLK_F_FLUSH)) == 0;
    const char *why = export_queue_start(session->queues[index], &session->memory.guest, &place,
                                         ring->kick, ring->call, writes_through);
    if (why == NULL)
        vhost_call_guest(ring->call);
    return why;
}

const char *vhost_session_resume_all(struct vhost_session *session)
{
    const char *why = NULL;
    for (unsigned i = 0; why == NULL && i < session->queue_count; i++)
        why = vhost_session_resume(session, i);
    return why;
}

// --- life --------------------------------------------------------------------------------------

void vhost_replace_descriptor(int *place, int descriptor)
{
    if (*place >= 0)
        close(*place);
    *place = descriptor;
}

void vhost_session_tell_change(struct vhost_session *session)
{
    struct vhost_user_header header = {
        .request = VHOST_USER_BACKEND_CONFIG_CHANGE_MSG,
        .flags = VHOST_USER_VERSION,
    };
    if (session->back_channel >= 0)
        send(session->back_channel, &header, sizeof(header), MSG_DONTWAIT | MSG_NOSIGNAL);
}

void vhost_session_init(struct vhost_session *session, struct export_disk *disk,
                        struct export_queue *const *queues, unsigned queue_count)
{
    *session = (struct vhost_session){
        .disk = disk,
        .queues = queues,
        .queue_count = queue_count,
        .back_channel = -1,
    };
    for (unsigned i = 0; i < queue_count; i++)
        session->rings[i].kick = session->rings[i].call = -1;
}

void vhost_session_abandon(struct vhost_session *session)
{
    for (unsigned i = 0; i < session->queue_count; i++)
        stop(session, i, EXPORT_STOP_GONE);
}

void vhost_session_deinit(struct vhost_session *session)
{
    vhost_session_abandon(session);
    for (unsigned i = 0; i < session->queue_count; i++) {
        vhost_replace_descriptor(&session->rings[i].kick, -1);
        vhost_replace_descriptor(&session->rings[i].call, -1);
    }
    vhost_replace_descriptor(&session->back_channel, -1);
    vhost_mappings_clear(&session->memory);
    vhost_mapping_end(&session->log);
    vhost_mapping_end(&session->inflight);
}

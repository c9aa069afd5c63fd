// SPDX-License-Identifier: Apache-2.0
#include "fs/export/vhost/vhost_handover.h"

#include <errno.h>
#include <linux/vhost.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fs/export/vhost/vhost_session.h"

enum {
    HANDOVER_DESCRIPTORS = 2,
    MESSAGES_BUFFER_BYTES = 1 << 20, // each message costs about 1 KiB; 64 queues need 384 of them
};

union control {
    char bytes[CMSG_SPACE(HANDOVER_DESCRIPTORS * sizeof(int))];
    struct cmsghdr aligned;
};

static int send_with_descriptors(int socket, struct iovec *vectors, size_t vector_count,
                                 const int *descriptors, size_t descriptor_count)
{
    union control control = {0};
    struct msghdr header = {.msg_iov = vectors, .msg_iovlen = vector_count};
    if (descriptor_count > 0) {
        header.msg_control = &control;
        header.msg_controllen = CMSG_SPACE(descriptor_count * sizeof(int));
        control.aligned.cmsg_level = SOL_SOCKET;
        control.aligned.cmsg_type = SCM_RIGHTS;
        control.aligned.cmsg_len = CMSG_LEN(descriptor_count * sizeof(int));
        memcpy(CMSG_DATA(&control.aligned), descriptors, descriptor_count * sizeof(int));
    }
    return sendmsg(socket, &header, MSG_NOSIGNAL | MSG_DONTWAIT) < 0 ? -errno : 0;
}

// --- a session as messages -----------------------------------------------------------------------

struct writer {
    int socket;
    int result; // the first error; nothing is written after it
};

static void put(struct writer *writer, uint32_t request, void *payload, uint32_t size,
                int descriptor)
{
    struct vhost_user_header header = {request, VHOST_USER_VERSION, size};
    struct iovec vectors[] = {{&header, sizeof(header)}, {payload, size}};
    if (writer->result == 0)
        writer->result =
            send_with_descriptors(writer->socket, vectors, 2, &descriptor, descriptor >= 0);
}

static void put_number(struct writer *writer, uint32_t request, uint64_t number, int descriptor)
{
    put(writer, request, &number, sizeof(number), descriptor);
}

static void put_state(struct writer *writer, uint32_t request, unsigned index, unsigned number)
{
    struct vhost_vring_state state = {index, number};
    put(writer, request, &state, sizeof(state), -1);
}

static void put_memory(struct writer *writer, const struct vhost_session *session)
{
    const struct vhost_mapping *log = &session->log, *inflight = &session->inflight;
    for (unsigned i = 0; i < session->memory.guest.count; i++) {
        const struct guest_region *region = &session->memory.guest.regions[i];
        const struct vhost_mapping *mapping = &session->memory.mappings[i];
        struct vhost_user_one_region payload = {
            .region = {region->guest_address, region->length, region->user_address,
                       mapping->offset},
        };
        put(writer, VHOST_USER_ADD_MEM_REG, &payload, sizeof(payload), mapping->descriptor);
    }
    if (log->base != NULL) {
        struct vhost_user_log payload = {log->shared_bytes, log->offset};
        put(writer, VHOST_USER_SET_LOG_BASE, &payload, sizeof(payload), log->descriptor);
    }
    struct vhost_user_inflight payload = {
        .mmap_size = inflight->shared_bytes,
        .mmap_offset = inflight->offset,
        .queues = session->inflight_queues,
        .queue_size = session->inflight_size,
    };
    if (inflight->base != NULL)
        put(writer, VHOST_USER_SET_INFLIGHT_FD, &payload, sizeof(payload), inflight->descriptor);
}

// The last two messages can start the ring.
static void put_ring(struct writer *writer, const struct vhost_ring *ring, unsigned index)
{
    struct vhost_vring_addr address = {
        .index = index,
        .flags = ring->place.is_logged ? VHOST_BIT(VHOST_VRING_F_LOG) : 0,
        .desc_user_addr = ring->place.descriptors,
        .used_user_addr = ring->place.used,
        .avail_user_addr = ring->place.available,
        .log_guest_addr = ring->place.log_address,
    };
    if (ring->place.size != 0)
        put_state(writer, VHOST_USER_SET_VRING_NUM, index, ring->place.size);
    if (ring->place.next_available != 0)
        put_state(writer, VHOST_USER_SET_VRING_BASE, index, ring->place.next_available);
    if (ring->has_address && !ring->is_retired)
        put(writer, VHOST_USER_SET_VRING_ADDR, &address, sizeof(address), -1);
    if (ring->call >= 0)
        put_number(writer, VHOST_USER_SET_VRING_CALL, index, ring->call);
    if (ring->kick >= 0)
        put_number(writer, VHOST_USER_SET_VRING_KICK, index, ring->kick);
    if (ring->is_enabled)
        put_state(writer, VHOST_USER_SET_VRING_ENABLE, index, 1);
}

static int put_session(int socket, const struct vhost_session *session)
{
    struct writer writer = {.socket = socket};
    int buffer_bytes = MESSAGES_BUFFER_BYTES;
    setsockopt(socket, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof(buffer_bytes));
    put_number(&writer, VHOST_USER_SET_PROTOCOL_FEATURES, session->protocol_features, -1);
    put_number(&writer, VHOST_USER_SET_FEATURES, session->features, -1);
    if (session->back_channel >= 0)
        put(&writer, VHOST_USER_SET_BACKEND_REQ_FD, NULL, 0, session->back_channel);
    put_memory(&writer, session);
    for (unsigned i = 0; i < session->queue_count; i++)
        put_ring(&writer, &session->rings[i], i);
    return writer.result;
}

// QEMU sends the inflight region only when the guest starts the disk. Until then no ring has a
// kick.
static bool tracks_all_requests(const struct vhost_session *session)
{
    unsigned tracked = session->inflight.base != NULL ? session->inflight_queues : 0;
    for (unsigned i = tracked; i < session->queue_count; i++) {
        if (session->rings[i].kick >= 0)
            return false;
    }
    return true;
}

// --- the depot -----------------------------------------------------------------------------------

int vhost_handover_put(int depot, uint64_t inode, int socket, const struct vhost_session *session)
{
    int ends[2];
    if (!tracks_all_requests(session))
        return -EOPNOTSUPP;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return -errno;
    int result = put_session(ends[0], session);
    close(ends[0]);
    const int descriptors[HANDOVER_DESCRIPTORS] = {socket, ends[1]};
    struct iovec vector = {&inode, sizeof(inode)};
    if (result == 0)
        result = send_with_descriptors(depot, &vector, 1, descriptors, HANDOVER_DESCRIPTORS);
    close(ends[1]);
    return result;
}

bool vhost_handover_take(int depot, struct vhost_handover *handover)
{
    for (;;) {
        union control control = {0};
        int descriptors[HANDOVER_DESCRIPTORS] = {-1, -1};
        struct iovec vector = {&handover->inode, sizeof(handover->inode)};
        struct msghdr header = {.msg_iov = &vector,
                                .msg_iovlen = 1,
                                .msg_control = &control,
                                .msg_controllen = sizeof(control)};
        ssize_t got = recvmsg(depot, &header, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);
        if (got <= 0)
            return false;
        if (header.msg_controllen > 0) // fewer arrive if this process is out of descriptors
            memcpy(descriptors, CMSG_DATA(&control.aligned),
                   control.aligned.cmsg_len - CMSG_LEN(0));
        handover->socket = descriptors[0];
        handover->messages = descriptors[1];
        if (got == (ssize_t)sizeof(handover->inode) && handover->messages >= 0)
            return true;
        vhost_handover_close(handover);
    }
}

void vhost_handover_close(struct vhost_handover *handover)
{
    vhost_replace_descriptor(&handover->socket, -1);
    vhost_replace_descriptor(&handover->messages, -1);
}

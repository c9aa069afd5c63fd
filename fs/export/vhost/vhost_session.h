// SPDX-License-Identifier: Apache-2.0
// What one front end has told us, and the answers to its messages: features, memory, rings. The
// session belongs to one thread, which waits for the lanes when a ring is to stop.
//
//   a ring is served when it has: a size, addresses in the guest's memory, a kick, and is enabled.
//   What changes any of it first stops it: nothing is in flight, and it goes on where it was.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/virtio/vhost_user.h"
#include "fs/export/queue/export_queue.h"
#include "fs/export/vhost/vhost_memory.h"

enum { VHOST_QUEUES_MAX = VHOST_USER_RING_MASK + 1, VHOST_DESCRIPTORS_MAX = 8 };

// A message, and then its answer in the same place.
struct vhost_message {
    struct vhost_user_header header;
    union {
        uint64_t number;
        struct vhost_vring_state state;
        struct vhost_vring_addr address;
        struct vhost_user_memory memory;
        struct vhost_user_one_region region;
        struct vhost_user_config config;
        struct vhost_user_log log;
        struct vhost_user_inflight inflight;
        uint8_t bytes[VHOST_USER_PAYLOAD_MAX];
    };
    // Those that came with it; who keeps one puts -1 in its place, the others are closed.
    int descriptors[VHOST_DESCRIPTORS_MAX];
    unsigned descriptor_count;
    bool is_answered;      // the payload is an answer of header.size bytes
    int answer_descriptor; // -1: none; closed when it was sent
};

struct vhost_ring {
    struct virtio_ring_place place;
    int kick, call; // -1: none
    bool has_address, is_enabled;
    bool is_retired; // it has stopped with all others, and was not set up again (vhost_owner.c)
};

struct vhost_session {
    struct export_disk *disk;
    struct export_queue *const *queues; // NULL until disk->make_queue has been called for it
    unsigned queue_count;
    uint64_t features, protocol_features;
    struct vhost_mappings memory;
    struct vhost_mapping log, inflight;
    // The inflight region has an area of inflight_size entries for each queue. A second part, which
    // a VM that runs since release 0.2.0 lacks, has an area of the largest size for each:
    // QEMU 10.0.13 announces rings of 128 entries, but offers the guest 1024.
    uint16_t inflight_queues, inflight_size;
    int back_channel; // for what we tell the front end unasked; -1: none
    struct vhost_ring rings[VHOST_QUEUES_MAX];
};

// `disk` and the queues outlive the session.
void vhost_session_init(struct vhost_session *session, struct export_disk *disk,
                        struct export_queue *const *queues, unsigned queue_count);
// The front end has gone. Requests under way are waited for, and answered to nobody: whoever goes
// on with the rings finds them in the inflight region.
void vhost_session_deinit(struct vhost_session *session);
// Stops the rings in the same way, and keeps all that the front end has sent.
void vhost_session_abandon(struct vhost_session *session);

// Does what the message asks. NULL, or why the front end must be cut off: a constant sentence.
const char *vhost_session_handle(struct vhost_session *session, struct vhost_message *message);
// The disk's configuration has changed: tells the front end, if it wants to know.
void vhost_session_tell_change(struct vhost_session *session);

// --- for vhost_messages.c ------------------------------------------------------------------------

#define VHOST_BIT(number) (UINT64_C(1) << (number))

// The front end has sent all that the ring needs.
bool vhost_session_is_ready(const struct vhost_session *session, unsigned index);
bool vhost_session_is_served(const struct vhost_session *session, unsigned index);
// Stops the ring, if it is served, while something of it changes.
void vhost_session_pause(struct vhost_session *session, unsigned index);
// The front end takes it back.
void vhost_session_return(struct vhost_session *session, unsigned index);
void vhost_session_pause_all(struct vhost_session *session);
// Serves the ring, if all is there that it needs. NULL, or why it cannot be.
const char *vhost_session_resume(struct vhost_session *session, unsigned index);
const char *vhost_session_resume_all(struct vhost_session *session);
// Writes to a call's descriptor; -1: none.
void vhost_call_guest(int call);
// Closes what stands in *place, if it is one.
void vhost_replace_descriptor(int *place, int descriptor);

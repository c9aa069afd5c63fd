// SPDX-License-Identifier: Apache-2.0
// What QEMU has told a vhost-user-blk back end: enough to tell the next one.
#pragma once

#include <stdbool.h>

#include "base/virtio/vhost_user.h"

enum { RINGS_MAX = 16 };

struct rings_message {
    struct vhost_user_header header;
    union {
        uint64_t number;
        struct vhost_vring_state state;
        struct vhost_vring_addr address;
        struct vhost_user_memory memory;
        struct vhost_user_config config;
        struct vhost_user_log log;
        struct vhost_user_inflight inflight;
    };
    int files[VHOST_USER_REGIONS_MAX]; // -1 after the last
};

// A message with a request of 0 has not come.
struct ring {
    struct rings_message size, base, address, kick, call, enable;
};

struct rings {
    struct rings_message features, memory, log, inflight;
    struct ring each[RINGS_MAX];
};

// False: QEMU has hung up, or speaks no vhost-user.
bool rings_message_receive(struct rings_message *message, int socket);
// Closes its files, and makes it one that has not come.
void rings_message_clear(struct rings_message *message);
// Waits for the back end's answer, if the message has one. False: the back end is gone.
bool rings_message_pass(const struct rings_message *message, int socket);

// Where this message is kept, in place of the last of its kind. NULL: it sets nothing up.
struct rings_message *rings_find_place(struct rings *rings, const struct rings_message *message);
// The number of requests that have been answered in this ring, modulo 2^16. False: QEMU has not
// given it a place in the guest's memory.
bool rings_find_answered(const struct rings *rings, unsigned index, uint16_t *count);
// Tells a new back end everything. It goes on behind the answered requests, and finds those that
// its predecessor had taken in the inflight region. False: it is gone.
bool rings_replay(const struct rings *rings, int socket);
void rings_deinit(struct rings *rings);

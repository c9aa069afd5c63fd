// SPDX-License-Identifier: Apache-2.0
// The messages of vhost-user between a hypervisor (the front end) and whoever serves its disk (the
// back end), as QEMU's document docs/interop/vhost-user.rst describes them: a header, a payload,
// and descriptors beside the first byte. Numbers are in the host's byte order.
#pragma once

#include <linux/vhost_types.h>
#include <stddef.h>
#include <stdint.h>

enum {
    VHOST_USER_GET_FEATURES = 1,
    VHOST_USER_SET_FEATURES = 2,
    VHOST_USER_SET_OWNER = 3,
    VHOST_USER_RESET_OWNER = 4,
    VHOST_USER_SET_MEM_TABLE = 5,
    VHOST_USER_SET_LOG_BASE = 6,
    VHOST_USER_SET_LOG_FD = 7,
    VHOST_USER_SET_VRING_NUM = 8,
    VHOST_USER_SET_VRING_ADDR = 9,
    VHOST_USER_SET_VRING_BASE = 10,
    VHOST_USER_GET_VRING_BASE = 11,
    VHOST_USER_SET_VRING_KICK = 12,
    VHOST_USER_SET_VRING_CALL = 13,
    VHOST_USER_SET_VRING_ERR = 14,
    VHOST_USER_GET_PROTOCOL_FEATURES = 15,
    VHOST_USER_SET_PROTOCOL_FEATURES = 16,
    VHOST_USER_GET_QUEUE_NUM = 17,
    VHOST_USER_SET_VRING_ENABLE = 18,
    VHOST_USER_SET_BACKEND_REQ_FD = 21,
    VHOST_USER_GET_CONFIG = 24,
    VHOST_USER_SET_CONFIG = 25,
    VHOST_USER_GET_INFLIGHT_FD = 31,
    VHOST_USER_SET_INFLIGHT_FD = 32,
    VHOST_USER_GET_MAX_MEM_SLOTS = 36,
    VHOST_USER_ADD_MEM_REG = 37,
    VHOST_USER_REM_MEM_REG = 38,
    VHOST_USER_REQUEST_COUNT = 39,
};

// What the back end asks, on the socket that SET_BACKEND_REQ_FD brought.
enum { VHOST_USER_BACKEND_CONFIG_CHANGE_MSG = 2 };

// Bits of the header's flags.
enum {
    VHOST_USER_VERSION = 1,
    VHOST_USER_VERSION_MASK = 3,
    VHOST_USER_REPLY = 1 << 2,
    VHOST_USER_NEED_REPLY = 1 << 3,
};

// Beside the features of the device: the protocol has features of its own.
enum { VHOST_USER_F_PROTOCOL_FEATURES = 30 };

enum {
    VHOST_USER_PROTOCOL_F_MQ = 0,
    VHOST_USER_PROTOCOL_F_LOG_SHMFD = 1,
    VHOST_USER_PROTOCOL_F_REPLY_ACK = 3,
    VHOST_USER_PROTOCOL_F_BACKEND_REQ = 5,
    VHOST_USER_PROTOCOL_F_CONFIG = 9,
    VHOST_USER_PROTOCOL_F_INFLIGHT_SHMFD = 12,
    VHOST_USER_PROTOCOL_F_CONFIGURE_MEM_SLOTS = 15,
};

struct vhost_user_header {
    uint32_t request;
    uint32_t flags;
    uint32_t size; // of the payload
};
_Static_assert(sizeof(struct vhost_user_header) == 12, "header");

enum { VHOST_USER_REGIONS_MAX = 8, VHOST_USER_CONFIG_BYTES_MAX = 256 };

struct vhost_user_region {
    uint64_t guest_address;
    uint64_t length;
    uint64_t user_address; // where the front end has it
    uint64_t mmap_offset;
};

struct vhost_user_memory {
    uint32_t count;
    uint32_t padding;
    struct vhost_user_region regions[VHOST_USER_REGIONS_MAX];
};

struct vhost_user_one_region {
    uint64_t padding;
    struct vhost_user_region region;
};

struct vhost_user_config {
    uint32_t offset;
    uint32_t size;
    uint32_t flags;
    uint8_t bytes[VHOST_USER_CONFIG_BYTES_MAX];
};

struct vhost_user_log {
    uint64_t mmap_size;
    uint64_t mmap_offset;
};

struct vhost_user_inflight {
    uint64_t mmap_size;
    uint64_t mmap_offset;
    uint16_t queues;
    uint16_t queue_size;
    uint32_t padding; // QEMU sends it, and wants it back
};

// SET_VRING_KICK, _CALL, _ERR: a number with the ring in its low bits.
enum { VHOST_USER_RING_MASK = 0xff, VHOST_USER_NO_DESCRIPTOR = 1 << 8 };

enum { VHOST_USER_PAYLOAD_MAX = sizeof(struct vhost_user_config) };
_Static_assert(sizeof(struct vhost_user_memory) == 264, "memory");
_Static_assert(sizeof(struct vhost_user_config) == 268, "config");
_Static_assert(sizeof(struct vhost_user_inflight) == 24, "inflight");

// Between lunfsd and lunvm, in places that others leave 0 and do not look at.
enum {
    // Of a disk's configuration, the last byte of virtio's `unused1`. 1: requests wait for space.
    VHOST_USER_LUNFS_WAITS_AT = 59,
    // The number of GET_VRING_BASE: the guest stays here unless all is answered, so what waits need
    // not fail.
    VHOST_USER_LUNFS_KEEP = 0x6c756e66,
};

// SPDX-License-Identifier: Apache-2.0
// The part of the NBD protocol that our servers need, with the names of its specification
// (doc/proto.md of the NetworkBlockDevice project).
//
//   server   greeting                      replies to the option        reply, or chunk
//   client             flags   option ...                         request ...
#pragma once

#include "base/endian.h"

#define NBD_MAGIC              UINT64_C(0x4e42444d41474943) // "NBDMAGIC"
#define NBD_OPTION_MAGIC       UINT64_C(0x49484156454f5054) // "IHAVEOPT"
#define NBD_OPTION_REPLY_MAGIC UINT64_C(0x3e889045565a9)

enum {
    NBD_REQUEST_MAGIC = 0x25609513,
    NBD_SIMPLE_REPLY_MAGIC = 0x67446698,
    NBD_STRUCTURED_REPLY_MAGIC = 0x668e33ef,
};

enum { NBD_FLAG_FIXED_NEWSTYLE = 1 << 0, NBD_FLAG_NO_ZEROES = 1 << 1 }; // of the handshake
enum {
    NBD_FLAG_HAS_FLAGS = 1 << 0,
    NBD_FLAG_READ_ONLY = 1 << 1,
    NBD_FLAG_SEND_FLUSH = 1 << 2,
    NBD_FLAG_SEND_TRIM = 1 << 5,
    NBD_FLAG_CAN_MULTI_CONN = 1 << 8,
};

enum {
    NBD_OPT_EXPORT_NAME = 1,
    NBD_OPT_ABORT = 2,
    NBD_OPT_LIST = 3,
    NBD_OPT_INFO = 6,
    NBD_OPT_GO = 7,
    NBD_OPT_STRUCTURED_REPLY = 8,
    NBD_OPT_LIST_META_CONTEXT = 9,
    NBD_OPT_SET_META_CONTEXT = 10,
};

enum { NBD_REP_ACK = 1, NBD_REP_SERVER = 2, NBD_REP_INFO = 3, NBD_REP_META_CONTEXT = 4 };
#define NBD_REP_ERR_UNSUP   UINT32_C(0x80000001)
#define NBD_REP_ERR_INVALID UINT32_C(0x80000003)
#define NBD_REP_ERR_UNKNOWN UINT32_C(0x80000006)

enum { NBD_INFO_EXPORT = 0, NBD_INFO_BLOCK_SIZE = 3 };

enum {
    NBD_CMD_READ = 0,
    NBD_CMD_WRITE = 1,
    NBD_CMD_DISC = 2,
    NBD_CMD_FLUSH = 3,
    NBD_CMD_TRIM = 4,
    NBD_CMD_WRITE_ZEROES = 6,
    NBD_CMD_BLOCK_STATUS = 7,
};
enum { NBD_CMD_FLAG_REQ_ONE = 1 << 3 };

enum { NBD_REPLY_FLAG_DONE = 1 << 0 };
enum {
    NBD_REPLY_TYPE_OFFSET_DATA = 1,
    NBD_REPLY_TYPE_BLOCK_STATUS = 5,
    NBD_REPLY_TYPE_ERROR = (1 << 15) + 1,
};

enum { NBD_EPERM = 1, NBD_EIO = 5, NBD_EINVAL = 22 };

enum { NBD_STATE_HOLE = 1 << 0, NBD_STATE_ZERO = 1 << 1 }; // base:allocation
enum { NBD_STATE_DIRTY = 1 << 0 };                         // qemu:dirty-bitmap:NAME

struct __attribute__((packed)) nbd_greeting_wire {
    be64_t magic, option_magic;
    be16_t flags;
};

struct __attribute__((packed)) nbd_option_wire {
    be64_t magic;
    be32_t option, length;
};

struct __attribute__((packed)) nbd_option_reply_wire {
    be64_t magic;
    be32_t option, type, length;
};

struct __attribute__((packed)) nbd_request_wire {
    be32_t magic;
    be16_t flags, type;
    be64_t cookie, offset;
    be32_t length;
};

struct __attribute__((packed)) nbd_simple_reply_wire {
    be32_t magic, error;
    be64_t cookie;
};

struct __attribute__((packed)) nbd_chunk_wire {
    be32_t magic;
    be16_t flags, type;
    be64_t cookie;
    be32_t length;
};

_Static_assert(sizeof(struct nbd_greeting_wire) == 18, "greeting");
_Static_assert(sizeof(struct nbd_option_wire) == 16, "option");
_Static_assert(sizeof(struct nbd_option_reply_wire) == 20, "reply to an option");
_Static_assert(sizeof(struct nbd_request_wire) == 28, "request");
_Static_assert(sizeof(struct nbd_simple_reply_wire) == 16, "simple reply");
_Static_assert(sizeof(struct nbd_chunk_wire) == 20, "chunk of a structured reply");

// SPDX-License-Identifier: Apache-2.0
// The frames that a sender and a receiver exchange (docs/internals/replication.md).
//
//    0  le32  type
//    4  le32  length of the payload
//    8  le64  number: an offset in a file, or 0
//   16  le32  CRC-32C of bytes 0 to 15 and the payload, continued from the previous frame's
//   20        payload
//
// The chained checksum also finds a frame that is missing, repeated or out of order. Functions that
// return false have put the reason into `why`.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct json_object;
struct text;

enum {
    WIRE_VERSION = 1,
    WIRE_PAYLOAD_BYTES_MAX = 1 << 20,
};

enum wire_type {
    WIRE_HELLO = 0x4c520001, // JSON; answered
    WIRE_BEGIN,              // JSON; a tree follows, from its top directory's ENTRY to its END
    WIRE_ENTRY,              // JSON; what follows up to its END belongs to this entry
    WIRE_DATA,               // bytes at an offset
    WIRE_ZEROES,             // le64: so many at an offset
    WIRE_COMPARE,            // asks for the digests from an offset on; answered with DIGESTS
    WIRE_DIGESTS,
    WIRE_ATTRIBUTE, // name, NUL, value
    WIRE_END,       // of an entry, or of the conversation
    WIRE_COMMIT,    // answered when the state is durable
    WIRE_ANSWER,    // JSON
    WIRE_ERROR,     // a sentence; the last frame
    WIRE_BUSY,      // empty: the receiver is at work and does not read
};

struct wire_frame {
    uint32_t type, length;
    uint64_t number;
    const uint8_t *payload; // followed by a NUL; valid until the next frame is read
};

struct wire {
    int in, out;
    struct text *why;
    uint64_t bytes_per_s; // 0: no limit
    unsigned silence_s;   // how long the peer may neither read nor write; at first an hour
    // NULL, or called about once a second while reading. False ends the conversation.
    bool (*goes_on)(void *context);
    void *context;
    bool takes_busy; // a sender, after the greeting
    uint64_t sent_bytes;
    bool has_heard, has_heard_error; // a valid frame has arrived; an ERROR has
    // Private.
    uint32_t in_crc, out_crc;
    uint64_t next_send_us, next_call_us;
    uint8_t *payload;
};

// The descriptors stay the caller's. SIGPIPE is ignored by the caller.
void wire_init(struct wire *wire, int in, int out, struct text *why);
void wire_deinit(struct wire *wire);

// If the peer has gone after sending an ERROR, that is the reason given.
bool wire_send(struct wire *wire, uint32_t type, uint64_t number, const void *payload,
               size_t length);
// Releases `message`.
bool wire_send_json(struct wire *wire, uint32_t type, struct json_object *message);
// To be called often during long work: calls `goes_on`, and keeps the peer from giving up.
bool wire_keep_alive(struct wire *wire);
// An ERROR frame is a failure, and BUSY frames are skipped.
bool wire_receive(struct wire *wire, struct wire_frame *frame);
bool wire_expect(struct wire *wire, uint32_t type, struct wire_frame *frame);
// The payload as a JSON object, for the caller to release; or NULL.
struct json_object *wire_json(struct wire *wire, const struct wire_frame *frame);
struct json_object *wire_expect_json(struct wire *wire, uint32_t type);
// "invalid replication stream: WHAT". Returns false.
bool wire_refuse(struct wire *wire, const char *what);
// The protocol's version has never changed, so an old peer is recognised by a `flag` that its first
// message lacks. False then, with a refusal that names it as `peer`.
bool wire_check_release(struct json_object *message, const char *flag, const char *peer,
                        struct text *why);

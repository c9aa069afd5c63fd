// SPDX-License-Identifier: Apache-2.0
// The server's side of one NBD connection to one read-only export. It reaches the client and the
// disk only through the tables below, and answers one request at a time.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    NBD_CONTEXTS_MAX = 32,
    NBD_PAYLOAD_BYTES_MAX = 32 << 20, // what a client may assume without asking
};

// Every range that the session passes is not empty and lies within `size`.
struct nbd_export {
    const char *name; // the empty name selects it too
    uint64_t size;
    // For a server that answers the requests itself; nbd_session_transmit needs all three to be 0.
    uint16_t flags;                         // NBD_FLAG_* of the transmission; 0: read-only
    uint32_t block_bytes;                   // of which all ranges are multiples; 0: 1
    uint32_t payload_bytes_max;             // 0: NBD_PAYLOAD_BYTES_MAX
    const char *contexts[NBD_CONTEXTS_MAX]; // "base:allocation"
    unsigned context_count;
    bool (*read)(struct nbd_export *self, uint64_t offset, void *bytes, size_t length);
    // The flags that a context has at `offset`. Cuts `*length` to how far they hold, at least 1.
    bool (*status)(struct nbd_export *self, unsigned context, uint64_t offset, uint64_t *length,
                   uint32_t *flags);
};

// Both transfer all bytes, or return false, which ends the session.
struct nbd_peer {
    bool (*receive)(struct nbd_peer *self, void *bytes, size_t length);
    bool (*send)(struct nbd_peer *self, const void *bytes, size_t length);
};

// The caller sets the first two members and zeroes the others.
struct nbd_session {
    struct nbd_peer *peer;
    struct nbd_export *export;
    bool is_structured;
    uint32_t contexts;     // bit i: the client has selected export->contexts[i]
    const char *violation; // why the session was ended, if the client broke the protocol
};

// True if the client has opened the export.
bool nbd_session_negotiate(struct nbd_session *session);
// Answers requests until the connection ends.
void nbd_session_transmit(struct nbd_session *session);

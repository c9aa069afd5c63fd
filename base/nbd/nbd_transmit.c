// SPDX-License-Identifier: Apache-2.0
// Requests and their replies. An invalid request gets an error, and the connection stays usable.
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/memory.h"
#include "base/nbd/nbd_session.h"
#include "base/nbd/nbd_wire.h"

enum { DESCRIPTORS_MAX = 16384 }; // in a reply; the client asks again for the rest

struct transmission {
    struct nbd_session *session;
    struct nbd_peer *peer;
    be64_t cookie; // this and the next three are of the request
    uint64_t offset;
    uint32_t length;
    uint16_t flags;
    void *buffer;
    size_t buffer_bytes;
};

static void *reserve(struct transmission *t, size_t bytes)
{
    if (t->buffer == NULL || bytes > t->buffer_bytes) {
        free(t->buffer);
        t->buffer = memory_new(bytes + 1);
        t->buffer_bytes = bytes;
    }
    return t->buffer;
}

// --- replies -------------------------------------------------------------------------------------

static bool send_simple(const struct transmission *t, uint32_t error)
{
    const struct nbd_simple_reply_wire reply = {be32_make(NBD_SIMPLE_REPLY_MAGIC), be32_make(error),
                                                t->cookie};
    return t->peer->send(t->peer, &reply, sizeof(reply));
}

// The chunk's payload is `fields`, of at most 8 bytes, and then `data`.
static bool send_chunk(const struct transmission *t, uint16_t type, bool is_last,
                       const void *fields, size_t field_bytes, const void *data, size_t data_bytes)
{
    struct {
        struct nbd_chunk_wire head;
        uint8_t fields[sizeof(be64_t)];
    } chunk = {.head = {be32_make(NBD_STRUCTURED_REPLY_MAGIC),
                        be16_make(is_last ? NBD_REPLY_FLAG_DONE : 0), be16_make(type), t->cookie,
                        be32_make((uint32_t)(field_bytes + data_bytes))}};
    CHECK(field_bytes <= sizeof(chunk.fields));
    memcpy(chunk.fields, fields, field_bytes);
    return t->peer->send(t->peer, &chunk, sizeof(chunk.head) + field_bytes) &&
           t->peer->send(t->peer, data, data_bytes);
}

static bool send_error(const struct transmission *t, uint32_t error, const char *message)
{
    const struct __attribute__((packed)) {
        be32_t error;
        be16_t length;
    } fields = {be32_make(error), be16_make((uint16_t)strlen(message))};
    if (!t->session->is_structured)
        return send_simple(t, error);
    return send_chunk(t, NBD_REPLY_TYPE_ERROR, true, &fields, sizeof(fields), message,
                      strlen(message));
}

// --- commands ------------------------------------------------------------------------------------

static bool has_valid_range(const struct transmission *t)
{
    uint64_t size = t->session->export->size;
    return t->length > 0 && t->offset <= size && t->length <= size - t->offset;
}

static bool answer_read(struct transmission *t)
{
    struct nbd_export *export = t->session->export;
    const be64_t offset = be64_make(t->offset);
    if (t->flags != 0 || !has_valid_range(t) || t->length > NBD_PAYLOAD_BYTES_MAX)
        return send_error(t, NBD_EINVAL, "invalid flags, offset or length");
    void *data = reserve(t, t->length);
    if (!export->read(export, t->offset, data, t->length))
        return send_error(t, NBD_EIO, "the snapshot cannot be read");
    if (!t->session->is_structured)
        return send_simple(t, 0) && t->peer->send(t->peer, data, t->length);
    return send_chunk(t, NBD_REPLY_TYPE_OFFSET_DATA, true, &offset, sizeof(offset), data,
                      t->length);
}

struct descriptor_wire {
    be32_t length, flags;
};

// Merges neighbors with equal flags. Returns their number, or 0 after an error.
static size_t describe(const struct transmission *t, unsigned context, struct descriptor_wire *each)
{
    struct nbd_export *export = t->session->export;
    size_t count = 0, count_max = (t->flags & NBD_CMD_FLAG_REQ_ONE) != 0 ? 1 : DESCRIPTORS_MAX;
    for (uint64_t done = 0, length; done < t->length; done += length) {
        uint32_t flags;
        length = t->length - done;
        if (!export->status(export, context, t->offset + done, &length, &flags))
            return 0;
        CHECK(length > 0 && length <= t->length - done);
        if (count == 0 || be32_get(each[count - 1].flags) != flags) {
            if (count == count_max)
                break;
            each[count++] = (struct descriptor_wire){be32_make(0), be32_make(flags)};
        }
        each[count - 1].length = be32_make(be32_get(each[count - 1].length) + (uint32_t)length);
    }
    return count;
}

static bool answer_status(struct transmission *t)
{
    uint32_t left = t->session->contexts;
    if (left == 0)
        return send_error(t, NBD_EINVAL, "no metadata context was selected");
    if ((t->flags & ~NBD_CMD_FLAG_REQ_ONE) != 0 || !has_valid_range(t))
        return send_error(t, NBD_EINVAL, "invalid flags, offset or length");
    struct descriptor_wire *each = reserve(t, DESCRIPTORS_MAX * sizeof(*each));
    while (left != 0) {
        unsigned context = (unsigned)__builtin_ctz(left);
        const be32_t id = be32_make(context);
        size_t count = describe(t, context, each);
        if (count == 0)
            return send_error(t, NBD_EIO, "the image's block map cannot be read");
        left &= left - 1;
        if (!send_chunk(t, NBD_REPLY_TYPE_BLOCK_STATUS, left == 0, &id, sizeof(id), each,
                        count * sizeof(*each)))
            return false;
    }
    return true;
}

static bool skip_payload(struct transmission *t)
{
    if (t->length <= NBD_PAYLOAD_BYTES_MAX)
        return t->peer->receive(t->peer, reserve(t, t->length), t->length);
    t->session->violation = "it sent a write of more than 32 MiB";
    return false;
}

static bool take_request(struct transmission *t)
{
    struct nbd_request_wire request;
    if (!t->peer->receive(t->peer, &request, sizeof(request)))
        return false;
    if (be32_get(request.magic) != NBD_REQUEST_MAGIC) {
        t->session->violation = "it sent a request with an invalid magic number";
        return false;
    }
    t->cookie = request.cookie;
    t->offset = be64_get(request.offset);
    t->length = be32_get(request.length);
    t->flags = be16_get(request.flags);
    switch (be16_get(request.type)) {
    case NBD_CMD_READ:
        return answer_read(t);
    case NBD_CMD_BLOCK_STATUS:
        return answer_status(t);
    case NBD_CMD_DISC:
        return false;
    case NBD_CMD_WRITE:
        return skip_payload(t) && send_error(t, NBD_EPERM, "the export is read-only");
    case NBD_CMD_TRIM:
    case NBD_CMD_WRITE_ZEROES:
        return send_error(t, NBD_EPERM, "the export is read-only");
    default:
        return send_error(t, NBD_EINVAL, "unsupported command");
    }
}

void nbd_session_transmit(struct nbd_session *session)
{
    struct transmission t = {.session = session, .peer = session->peer};
    while (take_request(&t))
        continue;
    free(t.buffer);
}

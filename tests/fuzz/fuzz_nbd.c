// SPDX-License-Identifier: Apache-2.0
// An NBD connection. The script is all that the client sends. The server must ask the disk only for
// ranges inside it, and for contexts that exist.
#include <string.h>

#include "base/check.h"
#include "base/nbd/nbd_session.h"
#include "base/nbd/nbd_wire.h"
#include "tests/fuzz/fuzz.h"

enum { DISK_BYTES = (1 << 20) + 1, STRIPE_BYTES = 4096, BAD_OFFSET = 1 << 19 };

enum { MARK_OPEN, MARK_READ, MARK_STATUS, MARK_DISK_ERROR, MARK_VIOLATION };
static const char *const marks[] = {
    "an open export", "a read", "the status of a bitmap", "a disk error", "a violation", NULL,
};

struct client {
    struct nbd_peer peer; // first
    struct fuzz_script script;
    uint8_t sum;
};

struct disk {
    struct nbd_export export; // first
    uint64_t reached;
};

static bool receive(struct nbd_peer *self, void *bytes, size_t length)
{
    struct fuzz_script *script = &((struct client *)self)->script;
    if (length > script->left)
        return false;
    fuzz_take(script, bytes, length);
    return true;
}

// Touches both ends, for the sanitizer.
static bool send(struct nbd_peer *self, const void *bytes, size_t length)
{
    if (length > 0)
        ((struct client *)self)->sum +=
            *(const uint8_t *)bytes + ((const uint8_t *)bytes)[length - 1];
    return true;
}

static bool use_range(struct nbd_export *self, uint64_t offset, uint64_t length, unsigned mark)
{
    CHECK(length > 0 && offset < DISK_BYTES && length <= DISK_BYTES - offset);
    ((struct disk *)self)->reached |= 1u << (offset == BAD_OFFSET ? MARK_DISK_ERROR : mark);
    return offset != BAD_OFFSET;
}

static bool read_disk(struct nbd_export *self, uint64_t offset, void *bytes, size_t length)
{
    bool is_read = use_range(self, offset, length, MARK_READ);
    memset(bytes, 1, length);
    return is_read;
}

static bool status(struct nbd_export *self, unsigned context, uint64_t offset, uint64_t *length,
                   uint32_t *flags)
{
    CHECK(context < self->context_count);
    bool is_known = use_range(self, offset, *length, context > 0 ? MARK_STATUS : MARK_OPEN);
    *length = *length < STRIPE_BYTES ? *length : STRIPE_BYTES;
    *flags = offset / STRIPE_BYTES % 3 == 0;
    return is_known;
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    struct client client = {{receive, send}, {bytes, length}, 0};
    struct disk disk = {.export = {.name = "disk",
                                   .size = DISK_BYTES,
                                   .contexts = {"base:allocation", "qemu:dirty-bitmap:a"},
                                   .context_count = 2,
                                   .read = read_disk,
                                   .status = status}};
    struct nbd_session session = {.peer = &client.peer, .export = &disk.export};
    if (nbd_session_negotiate(&session)) {
        disk.reached |= 1u << MARK_OPEN;
        nbd_session_transmit(&session);
    }
    CHECK(session.contexts == 0 || session.is_structured);
    return disk.reached | (session.violation != NULL ? 1u << MARK_VIOLATION : 0);
}

static uint8_t *put_option(uint8_t *next, uint32_t option, const char *data, size_t length)
{
    const struct nbd_option_wire head = {be64_make(NBD_OPTION_MAGIC), be32_make(option),
                                         be32_make((uint32_t)length)};
    return mempcpy(mempcpy(next, &head, sizeof(head)), data, length);
}

static uint8_t *put_request(uint8_t *next, uint16_t type, uint64_t offset, uint32_t length)
{
    const struct nbd_request_wire request = {.magic = be32_make(NBD_REQUEST_MAGIC),
                                             .type = be16_make(type),
                                             .offset = be64_make(offset),
                                             .length = be32_make(length)};
    return mempcpy(next, &request, sizeof(request));
}

static size_t seed(unsigned number, uint8_t *bytes)
{
    static const char queries[] = "\0\0\0\0\0\0\0\2\0\0\0\17base:allocation"
                                  "\0\0\0\23qemu:dirty-bitmap:a";
    static const char go[] = "\0\0\0\4disk\0\1\0\3";
    const be32_t flags = be32_make(NBD_FLAG_FIXED_NEWSTYLE);
    uint8_t *next = put_option(mempcpy(bytes, &flags, sizeof(flags)), NBD_OPT_LIST, "", 0);
    if (number == 0) {
        next = put_option(next, NBD_OPT_STRUCTURED_REPLY, "", 0);
        next = put_option(next, NBD_OPT_LIST_META_CONTEXT, queries, sizeof(queries) - 1);
        next = put_option(next, NBD_OPT_SET_META_CONTEXT, queries, sizeof(queries) - 1);
        next = put_option(next, NBD_OPT_GO, go, sizeof(go) - 1);
    } else {
        next = put_option(next, NBD_OPT_EXPORT_NAME, "", 0);
    }
    next = put_request(next, NBD_CMD_BLOCK_STATUS, 0, BAD_OFFSET);
    next = put_request(next, NBD_CMD_READ, DISK_BYTES - 1, 1);
    next = put_request(next, NBD_CMD_READ, BAD_OFFSET, 1);
    next = put_request(next, NBD_CMD_WRITE, 0, number == 0 ? 0 : UINT32_MAX);
    return number < 2 ? (size_t)(next - bytes) : 0;
}

const struct fuzz_target fuzz_target = {"nbd", run, seed, marks};

// SPDX-License-Identifier: Apache-2.0
// A thread for each connection reads QEMU's requests and submits them. One more thread keeps the
// export connected and sends the answers.
#include "hypervisor/engine/qemu/disks/bridge.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/host/socket_files.h"
#include "base/memory.h"
#include "base/nbd/nbd_socket.h"
#include "base/nbd/nbd_wire.h"
#include "base/text.h"
#include "hypervisor/engine/channel/vhost_user_driver.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/vm/log/vm_log.h"

enum { RETRY_MS = 50, SECTOR_BYTES = 512, LARGE_SECTOR_BYTES = 4096 };

struct connection {
    struct bridge *bridge; // NULL: it is not open
    struct nbd_socket socket;
    struct nbd_export export;
    struct nbd_session session;
    pthread_t thread;
    bool is_closing;
};

struct request {
    struct connection *connection; // NULL: nobody waits for the answer
    be64_t cookie;
    struct block_request block;
    uint64_t change_count; // of the bridge, when it was submitted
};

struct bridge {
    struct bridge_options options;
    struct block_storage storage;
    int news, wake;
    pthread_t thread;
    bool is_serving;
    struct connection connections[BRIDGE_CONNECTIONS];
    pthread_mutex_t lock; // of what follows, and held while an answer is sent
    pthread_cond_t has_free_tag;
    struct vhost_user_driver back;
    struct bridge_disk disk;
    uint32_t taken_tags;
    struct request requests[BLOCK_TAGS];
    uint64_t change_count, flushed_count; // answered writes and discards; the durable ones
    bool is_away;                         // the disk is, or may become, another host's
    bool is_missed;                       // the log says so
    bool is_ending;
};

// --- answers -------------------------------------------------------------------------------------

// With structured replies, a read must not get a simple one.
static void send_answer(const struct request *request, const uint8_t *data, bool is_good)
{
    const struct connection *connection = request->connection;
    const struct block_request *block = &request->block;
    bool is_read = block->operation == BLOCK_READ;
    uint32_t bytes = is_read && is_good ? block->bytes : 0;
    be64_t offset = be64_make(block->offset);
    struct __attribute__((packed)) {
        be32_t error;
        be16_t message_bytes;
    } failure = {be32_make(NBD_EIO), be16_make(0)};
    struct nbd_simple_reply_wire simple = {be32_make(NBD_SIMPLE_REPLY_MAGIC),
                                           be32_make(is_good ? 0 : NBD_EIO), request->cookie};
    const struct iovec detail = is_good ? (struct iovec){&offset, sizeof(offset)}
                                        : (struct iovec){&failure, sizeof(failure)};
    struct nbd_chunk_wire chunk = {
        be32_make(NBD_STRUCTURED_REPLY_MAGIC), be16_make(NBD_REPLY_FLAG_DONE),
        be16_make(is_good ? NBD_REPLY_TYPE_OFFSET_DATA : NBD_REPLY_TYPE_ERROR), request->cookie,
        be32_make((uint32_t)detail.iov_len + bytes)};
    struct iovec parts[] = {{&simple, sizeof(simple)}, {NULL, 0}, {(void *)data, bytes}};
    if (is_read && connection->session.is_structured) {
        parts[0] = (struct iovec){&chunk, sizeof(chunk)};
        parts[1] = detail;
    }
    if (!socket_files_send(connection->socket.socket, parts, 3, NULL, 0, 0))
        shutdown(connection->socket.socket, SHUT_RDWR);
}

static void free_tag(struct bridge *bridge, unsigned tag)
{
    bridge->requests[tag].connection = NULL;
    bridge->taken_tags &= ~(1U << tag);
    pthread_cond_broadcast(&bridge->has_free_tag);
}

static void complete(void *context, unsigned tag, bool is_good)
{
    struct bridge *bridge = context;
    const struct request *request = &bridge->requests[tag];
    enum block_operation operation = request->block.operation;
    const uint8_t *data = block_buffer(&bridge->storage, tag);
    if (operation == BLOCK_WRITE || operation == BLOCK_DISCARD)
        bridge->change_count++;
    if (operation == BLOCK_FLUSH && is_good && request->change_count > bridge->flushed_count)
        bridge->flushed_count = request->change_count;
    if (operation == BLOCK_GET_SERIAL && is_good)
        memcpy(bridge->disk.serial, data, BLOCK_SERIAL_BYTES);
    if (request->connection != NULL)
        send_answer(request, data, is_good);
    free_tag(bridge, tag);
}

// --- requests ------------------------------------------------------------------------------------

// False: QEMU ends the connection, or asks for what it was not offered. The export checks the
// range.
static bool decode(const struct nbd_request_wire *wire, struct block_request *block)
{
    uint16_t type = be16_get(wire->type);
    *block = (struct block_request){.operation = type == NBD_CMD_READ    ? BLOCK_READ
                                                 : type == NBD_CMD_WRITE ? BLOCK_WRITE
                                                 : type == NBD_CMD_TRIM  ? BLOCK_DISCARD
                                                                         : BLOCK_FLUSH,
                                    .offset = be64_get(wire->offset),
                                    .bytes = be32_get(wire->length)};
    return be32_get(wire->magic) == NBD_REQUEST_MAGIC && be16_get(wire->flags) == 0 &&
           (block->operation != BLOCK_FLUSH || type == NBD_CMD_FLUSH) &&
           (block->bytes > 0 || block->operation == BLOCK_FLUSH) &&
           (block->offset | block->bytes) % SECTOR_BYTES == 0 &&
           (block->operation == BLOCK_DISCARD || block->bytes <= BLOCK_BUFFER_BYTES);
}

// -1: the connection is being closed. The lowest is taken, so that few buffers get memory.
static int take_tag(const struct connection *connection)
{
    struct bridge *bridge = connection->bridge;
    pthread_mutex_lock(&bridge->lock);
    while (bridge->taken_tags == UINT32_MAX && !connection->is_closing)
        pthread_cond_wait(&bridge->has_free_tag, &bridge->lock);
    int tag = connection->is_closing ? -1 : __builtin_ctz(~bridge->taken_tags);
    if (tag >= 0)
        bridge->taken_tags |= 1U << tag;
    pthread_mutex_unlock(&bridge->lock);
    return tag;
}

// QEMU flushes whenever it stops the guest, and answers no command meanwhile. That must not wait
// for an export that is not this host's, nor without need for one that is gone.
static void submit(struct bridge *bridge, unsigned tag, const struct request *request)
{
    bool is_flushed = bridge->flushed_count == bridge->change_count;
    bridge->requests[tag] = *request;
    bridge->requests[tag].change_count = bridge->change_count;
    if (request->block.operation == BLOCK_FLUSH && (is_flushed || bridge->is_away))
        complete(bridge, tag, is_flushed);
    else
        bridge->storage.submit(bridge->storage.context, tag, &request->block);
}

static bool take_request(struct connection *connection)
{
    struct bridge *bridge = connection->bridge;
    struct nbd_peer *peer = &connection->socket.peer;
    struct nbd_request_wire wire;
    struct request request = {.connection = connection};
    if (!peer->receive(peer, &wire, sizeof(wire)) || !decode(&wire, &request.block))
        return false;
    request.cookie = wire.cookie;
    int tag = take_tag(connection);
    if (tag < 0)
        return false;
    bool is_whole =
        request.block.operation != BLOCK_WRITE ||
        peer->receive(peer, block_buffer(&bridge->storage, (unsigned)tag), request.block.bytes);
    pthread_mutex_lock(&bridge->lock);
    if (is_whole)
        submit(bridge, (unsigned)tag, &request);
    else
        free_tag(bridge, (unsigned)tag);
    pthread_mutex_unlock(&bridge->lock);
    return is_whole;
}

// --- connections ---------------------------------------------------------------------------------

static void *read_requests(void *context)
{
    struct connection *connection = context;
    bool goes_on = nbd_session_negotiate(&connection->session);
    while (goes_on)
        goes_on = take_request(connection);
    shutdown(connection->socket.socket, SHUT_RDWR);
    return NULL;
}

static void serve_connection(struct connection *connection)
{
    CHECK(pthread_create(&connection->thread, NULL, read_requests, connection) == 0);
}

int bridge_connect(struct bridge *bridge, unsigned index, uint64_t bytes)
{
    struct connection *connection = &bridge->connections[index];
    const struct bridge_disk disk = bridge_get_disk(bridge);
    uint16_t writing = NBD_FLAG_SEND_FLUSH | (disk.can_discard ? NBD_FLAG_SEND_TRIM : 0);
    int pair[2];
    CHECK(connection->bridge == NULL);
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
        return -1;
    *connection = (struct connection){
        .bridge = bridge,
        .socket = nbd_socket_of(pair[0]),
        .export = {.name = "",
                   .size = bytes,
                   .flags = bridge->options.is_read_only ? 0 : NBD_FLAG_HAS_FLAGS | writing,
                   .block_bytes = disk.sector_bytes,
                   .payload_bytes_max = BLOCK_BUFFER_BYTES},
        .session = {.peer = &connection->socket.peer, .export = &connection->export}};
    if (bridge->is_serving)
        serve_connection(connection);
    return pair[1];
}

void bridge_disconnect(struct bridge *bridge, unsigned index)
{
    struct connection *connection = &bridge->connections[index];
    if (connection->bridge == NULL)
        return;
    shutdown(connection->socket.socket, SHUT_RDWR);
    pthread_mutex_lock(&bridge->lock);
    connection->is_closing = true;
    pthread_cond_broadcast(&bridge->has_free_tag);
    pthread_mutex_unlock(&bridge->lock);
    pthread_join(connection->thread, NULL);
    pthread_mutex_lock(&bridge->lock);
    for (unsigned tag = 0; tag < BLOCK_TAGS; tag++) {
        if (bridge->requests[tag].connection == connection)
            bridge->requests[tag].connection = NULL;
    }
    pthread_mutex_unlock(&bridge->lock);
    close(connection->socket.socket);
    connection->bridge = NULL;
}

// --- the export ----------------------------------------------------------------------------------

static void keep_connected(struct bridge *bridge)
{
    const struct bridge_options *options = &bridge->options;
    bool is_new = bridge->back.socket < 0;
    if (bridge->is_away || (is_new && !vhost_user_driver_connect(&bridge->back, options->path)))
        return;
    if (bridge->is_missed)
        vm_log("%s: the disk's back end reconnected", options->path);
    bridge->is_missed = false;
    if (options->is_read_only)
        return;
    bool has_grown = bridge->back.capacity_bytes > bridge->disk.bytes;
    if (has_grown)
        bridge->disk.bytes = bridge->back.capacity_bytes;
    if (has_grown || is_new)
        driver_defer(options->driver, ORDER_REVIEW, options->number);
}

// With the lock, which it releases while it waits.
static void take_turn(struct bridge *bridge)
{
    struct pollfd files[] = {{bridge->news, POLLIN, 0}, {bridge->wake, POLLIN, 0}};
    eventfd_t ignored;
    bool is_lacking = !bridge->is_away && (bridge->back.socket < 0 || bridge->back.waits_for_space);
    driver_note_disk(bridge->options.driver, bridge->options.number, is_lacking);
    pthread_mutex_unlock(&bridge->lock);
    poll(files, sizeof(files) / sizeof(files[0]), is_lacking ? RETRY_MS : -1);
    pthread_mutex_lock(&bridge->lock);
    if (files[1].revents != 0)
        eventfd_read(bridge->wake, &ignored);
    bool was_connected = bridge->back.socket >= 0;
    vhost_user_driver_work(&bridge->back);
    if (was_connected && bridge->back.socket < 0) {
        vm_log("%s: the disk's back end disconnected; guest I/O waits until it returns",
               bridge->options.path);
        bridge->is_missed = true;
    }
    keep_connected(bridge);
}

static void *run(void *context)
{
    struct bridge *bridge = context;
    pthread_mutex_lock(&bridge->lock);
    while (!bridge->is_ending)
        take_turn(bridge);
    pthread_mutex_unlock(&bridge->lock);
    driver_note_disk(bridge->options.driver, bridge->options.number, false);
    return NULL;
}

// --- life ----------------------------------------------------------------------------------------

// QEMU takes the serial number when the device is made. An earlier boot may not have flushed. An
// export that is connected may wait for its LUN, however long.
static bool ask_export(struct bridge *bridge, struct text *why)
{
    struct vhost_user_driver *back = &bridge->back;
    struct pollfd news = {bridge->news, POLLIN, 0};
    bool is_connected = vhost_user_driver_connect(back, bridge->options.path);
    int error = is_connected ? ECONNRESET : errno;
    submit(bridge, 0, &(struct request){.block = {.operation = BLOCK_GET_SERIAL}});
    while (back->socket >= 0 && back->unanswered != 0 && TEMP_FAILURE_RETRY(poll(&news, 1, -1)) > 0)
        vhost_user_driver_work(back);
    if (back->unanswered != 0) {
        text_fail(why, CODE_EXPORT, "%s: %s", bridge->options.path, strerror(error));
        return false;
    }
    bridge->disk.bytes = back->capacity_bytes;
    bridge->disk.sector_bytes = back->sector_bytes;
    bridge->disk.can_discard = vhost_user_driver_can_discard(back);
    bridge->change_count = 1;
    return true;
}

static bool take_facts(struct bridge *bridge, struct json_object *facts, struct text *why)
{
    struct bridge_disk *disk = &bridge->disk;
    bridge->is_away = true;
    disk->bytes = json_number(facts, "bytes");
    disk->sector_bytes = json_flag(facts, "large_sectors") ? LARGE_SECTOR_BYTES : SECTOR_BYTES;
    disk->can_discard = json_flag(facts, "discards");
    text_copy(disk->serial, sizeof(disk->serial), json_text(facts, "serial"));
    if (disk->bytes == 0)
        text_fail(why, CODE_STREAM, "the stream does not describe the disk in slot %u",
                  bridge->options.number);
    return disk->bytes != 0;
}

static void discard(struct bridge *bridge)
{
    vhost_user_driver_deinit(&bridge->back);
    close(bridge->news);
    close(bridge->wake);
    free(bridge);
}

struct bridge *bridge_new(const struct bridge_options *options, struct text *why)
{
    struct bridge *bridge = memory_new(sizeof(*bridge));
    bridge->options = *options;
    bridge->news = epoll_create1(EPOLL_CLOEXEC);
    bridge->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    pthread_mutex_init(&bridge->lock, NULL);
    pthread_cond_init(&bridge->has_free_tag, NULL);
    const struct vhost_user_driver_wires wires = {complete, bridge, bridge->news};
    if (!vhost_user_driver_init(&bridge->back, &wires) || bridge->wake < 0) {
        text_fail(why, CODE_HOST_RESOURCES, "%s: %s", options->path, strerror(errno));
    } else {
        bridge->storage = vhost_user_driver_storage(&bridge->back);
        if (options->facts != NULL ? take_facts(bridge, options->facts, why)
                                   : ask_export(bridge, why))
            return bridge;
    }
    discard(bridge);
    return NULL;
}

void bridge_serve(struct bridge *bridge)
{
    bridge->is_serving = true;
    CHECK(pthread_create(&bridge->thread, NULL, run, bridge) == 0);
    for (unsigned i = 0; i < BRIDGE_CONNECTIONS; i++) {
        if (bridge->connections[i].bridge != NULL)
            serve_connection(&bridge->connections[i]);
    }
}

void bridge_free(struct bridge *bridge)
{
    for (unsigned i = 0; i < BRIDGE_CONNECTIONS; i++)
        bridge_disconnect(bridge, i);
    pthread_mutex_lock(&bridge->lock);
    bridge->is_ending = true;
    pthread_mutex_unlock(&bridge->lock);
    eventfd_write(bridge->wake, 1);
    pthread_join(bridge->thread, NULL);
    discard(bridge);
}

struct bridge_disk bridge_get_disk(struct bridge *bridge)
{
    pthread_mutex_lock(&bridge->lock);
    const struct bridge_disk disk = bridge->disk;
    pthread_mutex_unlock(&bridge->lock);
    return disk;
}

// --- moves ---------------------------------------------------------------------------------------

struct json_object *bridge_tell(struct bridge *bridge, uint64_t bytes)
{
    const struct bridge_disk disk = bridge_get_disk(bridge);
    return MEMBERS(NUMBER("bytes", bytes), FLAG("large_sectors", disk.sector_bytes != SECTOR_BYTES),
                   FLAG("discards", disk.can_discard), STRING("serial", disk.serial));
}

bool bridge_leave(struct bridge *bridge)
{
    pthread_mutex_lock(&bridge->lock);
    bool is_drained = bridge->taken_tags == 0 && vhost_user_driver_leave(&bridge->back);
    bridge->is_away = is_drained;
    pthread_mutex_unlock(&bridge->lock);
    return is_drained;
}

// It is connected at once, because the next move may follow.
void bridge_stay(struct bridge *bridge)
{
    pthread_mutex_lock(&bridge->lock);
    bridge->is_away = false;
    keep_connected(bridge);
    pthread_mutex_unlock(&bridge->lock);
    eventfd_write(bridge->wake, 1);
}

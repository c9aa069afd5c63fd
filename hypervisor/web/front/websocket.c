// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/front/websocket.h"

#include <errno.h>
#include <gnutls/crypto.h>
#include <openssl/evp.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <wslay/wslay.h>

#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/web/api/channel.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/front/respond.h"

#define ACCEPT_SUFFIX "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"

enum { KEY_LENGTH = 24, SHA1_BYTES = 20, STACK_BYTES = 256 * 1024, PING_MS = 20000 };

struct link {
    MHD_socket client;
    int channel;
    struct MHD_UpgradeResponseHandle *upgrade;
    char *early; // what the client sent behind its request
    size_t early_length, early_used;
    bool is_broken;
};

// --- callbacks of wslay --------------------------------------------------------------------------

static ssize_t result_of(wslay_event_context_ptr frames, ssize_t count)
{
    if (count > 0)
        return count;
    wslay_event_set_error(frames, count < 0 && (errno == EAGAIN || errno == EINTR)
                                      ? WSLAY_ERR_WOULDBLOCK
                                      : WSLAY_ERR_CALLBACK_FAILURE);
    return -1;
}

static ssize_t receive_bytes(wslay_event_context_ptr frames, uint8_t *bytes, size_t capacity,
                             int flags, void *context)
{
    struct link *link = context;
    size_t early = link->early_length - link->early_used;
    (void)flags;
    if (early == 0)
        return result_of(frames, recv(link->client, bytes, capacity, MSG_DONTWAIT));
    early = early < capacity ? early : capacity;
    memcpy(bytes, link->early + link->early_used, early);
    link->early_used += early;
    return (ssize_t)early;
}

static ssize_t send_bytes(wslay_event_context_ptr frames, const uint8_t *bytes, size_t length,
                          int flags, void *context)
{
    const struct link *link = context;
    (void)flags;
    return result_of(frames, send(link->client, bytes, length, MSG_DONTWAIT | MSG_NOSIGNAL));
}

static void take_message(wslay_event_context_ptr frames,
                         const struct wslay_event_on_msg_recv_arg *message, void *context)
{
    struct link *link = context;
    // Each ping queues a reply, so a client that does not read could fill the memory.
    if (wslay_event_get_queued_msg_count(frames) > WEB_LIST_ITEMS ||
        (!wslay_is_ctrl_frame(message->opcode) &&
         !channel_write(link->channel, message->msg, message->msg_length))) {
        link->is_broken = true;
        wslay_event_shutdown_read(frames);
    }
}

// --- the connection ------------------------------------------------------------------------------

static void queue_from_channel(struct link *link, wslay_event_context_ptr frames)
{
    uint8_t bytes[32 * 1024];
    ssize_t count = recv(link->channel, bytes, sizeof(bytes), 0);
    if (count > 0)
        wslay_event_queue_msg(frames,
                              &(struct wslay_event_msg){WSLAY_BINARY_FRAME, bytes, (size_t)count});
    else
        wslay_event_queue_close(frames, WSLAY_CODE_NORMAL_CLOSURE, NULL, 0);
}

// A client that has vanished must not keep its console, so silence is probed with a ping.
static void exchange(struct link *link, wslay_event_context_ptr frames)
{
    bool is_probing = false;
    while (!link->is_broken && !wslay_event_get_close_sent(frames)) {
        bool is_sending = wslay_event_want_write(frames) != 0;
        short wanted = (wslay_event_want_read(frames) ? POLLIN : 0) | (is_sending ? POLLOUT : 0);
        struct pollfd files[] = {{link->client, wanted, 0},
                                 {is_sending ? -1 : link->channel, POLLIN, 0}};
        int count = poll(files, 2, PING_MS);
        if ((count == 0 && is_probing) || (files[0].revents & (POLLERR | POLLHUP)) != 0)
            return;
        is_probing = count == 0 || (is_probing && (files[0].revents & POLLIN) == 0);
        if (count == 0)
            wslay_event_queue_msg(frames, &(struct wslay_event_msg){WSLAY_PING, NULL, 0});
        if (files[1].revents != 0)
            queue_from_channel(link, frames);
        if (wslay_event_recv(frames) != 0 || wslay_event_send(frames) != 0)
            return;
    }
}

static void *serve(void *context)
{
    const struct wslay_event_callbacks callbacks = {.recv_callback = receive_bytes,
                                                    .send_callback = send_bytes,
                                                    .on_msg_recv_callback = take_message};
    struct link *link = context;
    wslay_event_context_ptr frames;
    if (wslay_event_context_server_init(&frames, &callbacks, link) == 0) {
        wslay_event_config_set_max_recv_msg_length(frames, WEB_BODY_BYTES);
        exchange(link, frames);
        wslay_event_context_free(frames);
    }
    close(link->channel);
    MHD_upgrade_action(link->upgrade, MHD_UPGRADE_ACTION_CLOSE);
    free(link->early);
    free(link);
    return NULL;
}

// The connection's own thread goes on to carry the TLS, so this needs another.
static void begin(void *context, struct MHD_Connection *connection, void *request,
                  const char *early, size_t early_length, MHD_socket client,
                  struct MHD_UpgradeResponseHandle *upgrade)
{
    int *channel = context;
    struct link *link = memory_new(sizeof(*link));
    pthread_attr_t attributes;
    pthread_t thread;
    (void)connection;
    (void)request;
    *link = (struct link){.client = client,
                          .channel = *channel,
                          .upgrade = upgrade,
                          .early = memory_new(early_length + 1),
                          .early_length = early_length};
    *channel = -1;
    if (early_length > 0)
        memcpy(link->early, early, early_length);
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_BYTES);
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    if (pthread_create(&thread, &attributes, serve, link) != 0) {
        link->is_broken = true;
        serve(link);
    }
    pthread_attr_destroy(&attributes);
}

// --- the handshake -------------------------------------------------------------------------------

static const char *header_of(struct MHD_Connection *connection, const char *name)
{
    const char *value = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
    return value != NULL ? value : "";
}

bool websocket_is_requested(struct MHD_Connection *connection)
{
    return strcasecmp(header_of(connection, "Upgrade"), "websocket") == 0 &&
           strcmp(header_of(connection, "Sec-WebSocket-Version"), "13") == 0 &&
           strlen(header_of(connection, "Sec-WebSocket-Key")) == KEY_LENGTH;
}

enum MHD_Result websocket_accept(struct MHD_Connection *connection, int *channel)
{
    uint8_t digest[SHA1_BYTES], accept[2 * SHA1_BYTES];
    TEXT(key, KEY_LENGTH + sizeof(ACCEPT_SUFFIX));
    text_add(&key, "%s" ACCEPT_SUFFIX, header_of(connection, "Sec-WebSocket-Key"));
    // OpenSSL's digests would read a configuration file, which the sandbox forbids.
    if (gnutls_hash_fast(GNUTLS_DIG_SHA1, key.bytes, key.length, digest) != 0)
        return MHD_NO;
    EVP_EncodeBlock(accept, digest, sizeof(digest));
    struct MHD_Response *response = MHD_create_response_for_upgrade(begin, channel);
    if (response != NULL) {
        MHD_add_response_header(response, "Upgrade", "websocket");
        MHD_add_response_header(response, "Sec-WebSocket-Accept", (const char *)accept);
    }
    return respond_queue(connection, MHD_HTTP_SWITCHING_PROTOCOLS, response, NULL);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/link/link.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"

// --- TCP -----------------------------------------------------------------------------------------

static void set_patience(int socket, uint64_t ms)
{
    const struct timeval patience = {(time_t)(ms / 1000), (suseconds_t)(ms % 1000 * 1000)};
    setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    setsockopt(socket, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience));
}

static void tune(int socket)
{
    const int on = 1;
    set_patience(socket, LINK_PATIENCE_S * UINT64_C(1000));
    setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
}

static void explain(const struct node *node, int error, bool listens, struct text *why)
{
    text_fail(why, listens ? CODE_HOST_STEP : CODE_HOST_SILENT,
              "%s, port " LINK_PORT ": %s (check whether `lunvm host listen` is%s running there)",
              node->name, strerror(error), listens ? " already" : "");
}

// The network of a further link may come up later than the service.
static bool listen_at(int socket, const struct addrinfo *address, bool is_further)
{
    const int on = 1;
    if (is_further)
        setsockopt(socket, IPPROTO_IP, IP_FREEBIND, &on, sizeof(on));
    return setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
           bind(socket, address->ai_addr, address->ai_addrlen) == 0 &&
           listen(socket, SOMAXCONN) == 0;
}

// A socket that does not block, and listens or has begun to connect; or -1.
static int open_socket(const struct node *node, unsigned link, bool listens, struct text *why)
{
    struct addrinfo *address;
    int error = getaddrinfo(node->addresses[link], LINK_PORT,
                            &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &address);
    if (error != 0) {
        text_fail(why, CODE_HOST_SILENT, "%s: %s", node->addresses[link], gai_strerror(error));
        return -1;
    }
    int file = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    bool is_open =
        file >= 0 && (listens ? listen_at(file, address, link > 0)
                              : connect(file, address->ai_addr, address->ai_addrlen) == 0 ||
                                    errno == EINPROGRESS);
    if (!is_open)
        explain(node, errno, listens, why);
    if (!is_open && file >= 0)
        close(file);
    freeaddrinfo(address);
    return is_open ? file : -1;
}

// Connections to the links of one node, which are begun one after the other.
struct attempts {
    const struct node *node;
    struct pollfd each[NODE_LINKS_MAX];
    unsigned count, open_count;
    struct text *refusal; // of the first that has failed
};

static void begin_next(struct attempts *attempts)
{
    TEXT(later, 1);
    int file = open_socket(attempts->node, attempts->count, false,
                           attempts->refusal->length == 0 ? attempts->refusal : &later);
    attempts->each[attempts->count++] = (struct pollfd){file, POLLOUT, 0};
    attempts->open_count += file >= 0;
}

// The first one that is connected, which is the caller's; or -1.
static int await_any(struct attempts *attempts, int wait_ms)
{
    if (attempts->open_count == 0 || poll(attempts->each, attempts->count, wait_ms) <= 0)
        return -1;
    for (struct pollfd *one = attempts->each; one < attempts->each + attempts->count; one++) {
        int error = 0, file = one->fd;
        if (one->revents == 0)
            continue;
        getsockopt(file, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof(error)});
        one->fd = -1;
        attempts->open_count--;
        if (error == 0)
            return file;
        if (attempts->refusal->length == 0)
            explain(attempts->node, error, false, attempts->refusal);
        close(file);
    }
    return -1;
}

// Over the first link that answers. Each has a head start over the next.
static int connect_any_link(const struct node *node, uint64_t patience_ms, struct text *why)
{
    enum { HEAD_START_MS = 300 };
    TEXT(refusal, 2 * NODE_TEXT_BYTES);
    struct attempts attempts = {.node = node, .refusal = &refusal};
    uint64_t deadline_ms = clock_now_ms(CLOCK_MONOTONIC) + patience_ms, now_ms;
    int file = -1;
    while (file < 0 && attempts.count < node->address_count) {
        begin_next(&attempts);
        file = await_any(&attempts, HEAD_START_MS);
    }
    while (file < 0 && attempts.open_count > 0 &&
           (now_ms = clock_now_ms(CLOCK_MONOTONIC)) < deadline_ms)
        file = await_any(&attempts, (int)(deadline_ms - now_ms));
    for (unsigned i = 0; i < attempts.count; i++)
        cleanup_close_descriptor(&attempts.each[i].fd);
    if (file >= 0) {
        fcntl(file, F_SETFL, 0);
        tune(file);
    } else if (refusal.length > 0) {
        text_fail(why, refusal.code, "%s", refusal.bytes);
    } else {
        explain(node, ETIMEDOUT, false, why);
    }
    return file;
}

// --- TLS -----------------------------------------------------------------------------------------

static unsigned give_key(SSL *tls, const char *identity, unsigned char *key, unsigned capacity)
{
    (void)identity;
    CHECK(capacity >= NODES_KEY_BYTES);
    memcpy(key, SSL_get_app_data(tls), NODES_KEY_BYTES);
    return NODES_KEY_BYTES;
}

static unsigned name_key(SSL *tls, const char *hint, char *identity, unsigned identity_capacity,
                         unsigned char *key, unsigned capacity)
{
    text_copy(identity, identity_capacity, "lunvm");
    return give_key(tls, hint, key, capacity);
}

static ssize_t result_of(const struct section_stream *stream, int count)
{
    int error = SSL_get_error(stream->context, count);
    if (count > 0 || error == SSL_ERROR_ZERO_RETURN)
        return count > 0 ? count : 0;
    if (error == SSL_ERROR_SSL)
        errno = EPROTO;
    return -1;
}

static ssize_t read_tls(struct section_stream *stream, void *bytes, size_t length)
{
    return result_of(stream, SSL_read(stream->context, bytes, (int)length));
}

static ssize_t write_tls(struct section_stream *stream, const void *bytes, size_t length)
{
    return result_of(stream, SSL_write(stream->context, bytes, (int)length));
}

// No certificate is trusted: a server that offers one in the place of the key is refused, and ours
// has none. Sections say where a stream ends.
static SSL *make_tls(int socket, bool is_client)
{
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    SSL *tls = context != NULL ? SSL_new(context) : NULL;
    CHECK(tls != NULL && SSL_set_min_proto_version(tls, TLS1_3_VERSION) == 1 &&
          SSL_set_ciphersuites(tls, "TLS_AES_128_GCM_SHA256") == 1 &&
          SSL_set_num_tickets(tls, 0) == 1 && SSL_set_fd(tls, socket) == 1);
    SSL_CTX_free(context);
    SSL_set_options(tls, SSL_OP_IGNORE_UNEXPECTED_EOF);
    SSL_set_read_ahead(tls, 1);
    SSL_set_verify(tls, is_client ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, NULL);
    SSL_set_psk_client_callback(tls, name_key);
    SSL_set_psk_server_callback(tls, give_key);
    return tls;
}

static bool shake_hands(struct section_stream *stream, int (*shake)(SSL *tls))
{
    uint8_t key[NODES_KEY_BYTES];
    if (!nodes_derive_key(key, stream->why))
        return false;
    SSL *tls = stream->context = make_tls(stream->file, shake == SSL_connect);
    stream->read = read_tls;
    stream->write = write_tls;
    signal(SIGPIPE, SIG_IGN);
    SSL_set_app_data(tls, key);
    int result;
    do { // a socket with a timeout is interrupted even by Ctrl-Z and `fg`
        errno = 0;
        result = shake(tls);
    } while (result != 1 && errno == EINTR && SSL_get_error(tls, result) != SSL_ERROR_SSL);
    SSL_set_app_data(tls, NULL);
    explicit_bzero(key, sizeof(key));
    if (result == 1 && SSL_session_reused(tls) == 1)
        return true;
    return section_stream_refuse(stream, CODE_HOST_REFUSED,
                                 SSL_get_error(tls, result) == SSL_ERROR_SSL
                                     ? "TLS handshake failed: the peer is not lunvm, or its "
                                       "corosync key differs from this host's"
                                     : "the peer did not authenticate with the corosync key");
}

// --- both ends -----------------------------------------------------------------------------------

unsigned link_listen(int sockets[NODE_LINKS_MAX], struct text *why)
{
    struct nodes nodes;
    if (!nodes_read(&nodes, why))
        return 0;
    const struct node *own = &nodes.each[nodes.own];
    unsigned count = 0;
    for (unsigned link = 0; link < own->address_count && (link == 0 || count > 0); link++) {
        sockets[count] = open_socket(own, link, true, why);
        count += sockets[count] >= 0;
    }
    return count;
}

static struct node node_at(const char *address)
{
    struct node node = {.address_count = 1};
    text_copy(node.name, sizeof(node.name), address);
    text_copy(node.addresses[0], sizeof(node.addresses[0]), address);
    return node;
}

int link_listen_at(const char *address, struct text *why)
{
    const struct node node = node_at(address);
    return open_socket(&node, 0, true, why);
}

static bool connect_to(struct section_stream *stream, const char *node, bool may_be_own,
                       struct text *why)
{
    struct nodes nodes;
    section_stream_open(stream, -1, node, why);
    const struct node *found = nodes_read(&nodes, why) ? nodes_find(&nodes, node, why) : NULL;
    if (found == NULL || (found == &nodes.each[nodes.own] && !may_be_own))
        return section_stream_refuse(stream, CODE_VM_RUNNING,
                                     "the VM is already running on that node");
    stream->file = connect_any_link(found, LINK_PATIENCE_S * UINT64_C(1000), why);
    return stream->file >= 0 && shake_hands(stream, SSL_connect);
}

bool link_connect(struct section_stream *stream, const char *node, struct text *why)
{
    return connect_to(stream, node, false, why);
}

bool link_connect_any(struct section_stream *stream, const char *node, struct text *why)
{
    return connect_to(stream, node, true, why);
}

bool link_connect_at(struct section_stream *stream, const char *node, const char *address,
                     uint64_t patience_ms, struct text *why)
{
    const struct node there = node_at(address);
    section_stream_open(stream, connect_any_link(&there, patience_ms, why), node, why);
    set_patience(stream->file, patience_ms);
    return stream->file >= 0 && shake_hands(stream, SSL_connect);
}

bool link_connect_beside(struct section_stream *stream, const struct section_stream *first,
                         struct text *why)
{
    struct sockaddr_storage peer;
    socklen_t length = sizeof(peer);
    char address[NODE_TEXT_BYTES];
    if (getpeername(first->file, (struct sockaddr *)&peer, &length) == 0 &&
        getnameinfo((struct sockaddr *)&peer, length, address, sizeof(address), NULL, 0,
                    NI_NUMERICHOST) == 0)
        return link_connect_at(stream, first->name, address, LINK_PATIENCE_S * UINT64_C(1000), why);
    section_stream_open(stream, -1, first->name, why);
    return section_stream_refuse(stream, CODE_STREAM, "the first connection has ended");
}

bool link_accept(struct section_stream *stream, int socket, const char *peer, struct text *why)
{
    tune(socket);
    section_stream_open(stream, socket, peer, why);
    return shake_hands(stream, SSL_accept);
}

void link_set_patience(const struct section_stream *stream, uint64_t ms)
{
    set_patience(stream->file, ms);
}

bool link_was_broken(const struct section_stream *stream)
{
    return stream->error != 0 && stream->error != EPIPE;
}

bool link_can_reach(const char *node, uint64_t patience_ms, struct text *why)
{
    struct nodes nodes;
    const struct node *found = nodes_read(&nodes, why) ? nodes_find(&nodes, node, why) : NULL;
    CLEANUP_CLOSE int file = found != NULL ? connect_any_link(found, patience_ms, why) : -1;
    return file >= 0;
}

void link_close(struct section_stream *stream)
{
    SSL_free(stream->context);
    stream->context = NULL;
    section_stream_close(stream);
}

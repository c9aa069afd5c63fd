// SPDX-License-Identifier: Apache-2.0
// One thread collects and answers. What a client can cost is bounded: all clients share one copy
// of the output, which is renewed at most once a second, and the connections and the size of a
// request are limited.
#include "fs/tool/metrics/metrics_server.h"

#include <errno.h>
#include <event2/buffer.h>
#include <event2/bufferevent.h>
#include <event2/event.h>
#include <event2/http.h>
#include <event2/listener.h>
#include <fcntl.h>
#include <netdb.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/host/clock.h"
#include "base/text.h"
#include "fs/tool/metrics/scrape.h"

enum {
    DESCRIPTORS_MAX = 64, // all but a few are connections
    REQUEST_BYTES_MAX = 8192,
    IDLE_SECONDS_MAX = 10,
    FRESH_MS = 1000,
    ADMIT_EVERY_US = 100000,
};

struct server {
    const struct scrape_request *request;
    struct evconnlistener *listener;
    struct event *admit_timer;
    struct evbuffer *body; // of the last scrape; NULL: there was none
    bool has_failed;       // `body` is the reason
    int64_t collected_ms;
};

bool metrics_address_parse(const char *string, struct metrics_address *address)
{
    const char *colon = strrchr(string, ':'), *port = colon != NULL ? colon + 1 : string;
    TEXT(full, 128);
    if (port[strspn(port, "0123456789")] != '\0' || strlen(port) > strlen("65535") ||
        (string[0] != '[' && strchr(string, ':') != colon) || port[0] == '\0')
        return false;
    if (colon == NULL || colon == string || strncmp(string, "localhost:", 10) == 0)
        text_add(&full, "127.0.0.1:%s", port);
    else
        text_add(&full, "%s", string);
    address->length = sizeof(address->storage);
    return evutil_parse_sockaddr_port(full.bytes, (struct sockaddr *)&address->storage,
                                      &address->length) == 0;
}

// --- requests ------------------------------------------------------------------------------------

static void collect(struct server *server)
{
    CLEANUP_FREE char *bytes = NULL;
    size_t length = 0;
    TEXT(why, 1024);
    FILE *out = open_memstream(&bytes, &length);
    CHECK(out != NULL);
    server->has_failed = !scrape_print(server->request, out, &why);
    if (server->has_failed)
        fprintf(out, "%s\n", why.bytes);
    CHECK(fclose(out) == 0);
    if (server->body != NULL)
        evbuffer_free(server->body);
    server->body = evbuffer_new();
    CHECK(server->body != NULL && evbuffer_add(server->body, bytes, length) == 0);
    server->collected_ms = (int64_t)clock_now_ms(CLOCK_MONOTONIC);
    while (waitpid(-1, NULL, WNOHANG) > 0) // tasks that were killed at their deadline
        continue;
}

static void answer(struct evhttp_request *request, void *context)
{
    struct server *server = context;
    struct evkeyvalq *headers = evhttp_request_get_output_headers(request);
    if (server->body == NULL ||
        (int64_t)clock_now_ms(CLOCK_MONOTONIC) - server->collected_ms >= FRESH_MS)
        collect(server);
    evhttp_add_header(headers, "Content-Type", "text/plain; version=0.0.4; charset=utf-8");
    evhttp_add_header(headers, "X-Content-Type-Options", "nosniff");
    evhttp_add_header(headers, "Connection", "close");
    evbuffer_add_buffer_reference(evhttp_request_get_output_buffer(request), server->body);
    evhttp_send_reply(request, server->has_failed ? HTTP_INTERNAL : HTTP_OK, NULL, NULL);
}

// --- connections ---------------------------------------------------------------------------------

// libevent 2.1 neither limits nor counts connections. The kernel gives out the lowest free
// descriptor, so that one tells whether the first DESCRIPTORS_MAX are all in use.
static void admit_or_pause(evutil_socket_t none, short what, void *context)
{
    struct server *server = context;
    CLEANUP_CLOSE int lowest = fcntl(evconnlistener_get_fd(server->listener), F_DUPFD_CLOEXEC, 0);
    (void)none, (void)what;
    if (lowest >= 0 && lowest < DESCRIPTORS_MAX) {
        evconnlistener_enable(server->listener);
        return;
    }
    evconnlistener_disable(server->listener);
    evtimer_add(server->admit_timer, &(struct timeval){.tv_usec = ADMIT_EVERY_US});
}

// Without the watermark, what a client sends while it does not read its answer would pile up.
static struct bufferevent *new_connection(struct event_base *base, void *context)
{
    struct server *server = context;
    struct bufferevent *connection = bufferevent_socket_new(base, -1, 0);
    CHECK(connection != NULL);
    bufferevent_setwatermark(connection, EV_READ, 0, 2 * (size_t)REQUEST_BYTES_MAX);
    evconnlistener_disable(server->listener);
    evtimer_add(server->admit_timer, &(struct timeval){0});
    return connection;
}

// --- the loop ------------------------------------------------------------------------------------

static void stop(evutil_socket_t signal_number, short what, void *base)
{
    (void)signal_number, (void)what;
    event_base_loopbreak(base);
}

static void run(struct server *server, struct event_base *base)
{
    struct evhttp *http = evhttp_new(base);
    struct event *interrupt = evsignal_new(base, SIGINT, stop, base);
    struct event *terminate = evsignal_new(base, SIGTERM, stop, base);
    server->admit_timer = evtimer_new(base, admit_or_pause, server);
    CHECK(http != NULL && interrupt != NULL && terminate != NULL && server->admit_timer != NULL);
    evhttp_set_allowed_methods(http, EVHTTP_REQ_GET);
    evhttp_set_max_headers_size(http, REQUEST_BYTES_MAX);
    evhttp_set_max_body_size(http, 0);
    evhttp_set_timeout(http, IDLE_SECONDS_MAX);
    evhttp_set_bevcb(http, new_connection, server);
    CHECK(evhttp_set_cb(http, "/metrics", answer, server) == 0 &&
          evhttp_bind_listener(http, server->listener) != NULL &&
          evsignal_add(interrupt, NULL) == 0 && evsignal_add(terminate, NULL) == 0);
    event_base_dispatch(base);
    event_free(server->admit_timer);
    event_free(terminate);
    event_free(interrupt);
    evhttp_free(http); // and the listener
    if (server->body != NULL)
        evbuffer_free(server->body);
}

static void describe(const struct metrics_address *address, struct text *text)
{
    char host[NI_MAXHOST] = "", port[NI_MAXSERV] = "";
    getnameinfo((const struct sockaddr *)&address->storage, (socklen_t)address->length, host,
                sizeof(host), port, sizeof(port), NI_NUMERICHOST | NI_NUMERICSERV);
    text_add(text, address->storage.ss_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host, port);
}

bool metrics_serve(const struct metrics_address *address, const struct scrape_request *request,
                   struct text *why)
{
    struct server server = {.request = request};
    struct event_base *base = event_base_new();
    TEXT(name, 128);
    CHECK(base != NULL);
    describe(address, &name);
    signal(SIGPIPE, SIG_IGN);
    server.listener = evconnlistener_new_bind(
        base, NULL, NULL, LEV_OPT_CLOSE_ON_FREE | LEV_OPT_CLOSE_ON_EXEC | LEV_OPT_REUSEABLE, -1,
        (const struct sockaddr *)&address->storage, address->length);
    bool is_listening = server.listener != NULL;
    if (is_listening) {
        fprintf(stderr, "listening on http://%s/metrics\n", name.bytes);
        run(&server, base);
    } else {
        text_add(why, "cannot listen on %s: %s", name.bytes, strerror(errno));
    }
    event_base_free(base);
    return is_listening;
}

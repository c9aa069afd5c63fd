// SPDX-License-Identifier: Apache-2.0
#include "fs/control/control_server.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "base/check.h"
#include "base/error.h"
#include "base/host/local_socket.h"
#include "base/json.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/runtime/coroutine.h"
#include "base/runtime/environment_event.h"
#include "base/text.h"
#include "fs/control/control_batch.h"
#include "fs/control/control_readers.h"
#include "fs/control/control_request.h"

// What the users of the read-only socket can make the daemon do.
enum {
    READER_WAITING_MAX = 4,    // unfinished queries, beyond which none that may wait is started
    READER_QUERIES_MAX = 8,    // unfinished queries in all
    READER_PAUSE_NS = 2000000, // for each connection and each request
    READER_PAUSE_BYTES = 8192, // and for so much of an answer
    READER_PAUSE_COST_NS_MAX = 200000000, // and for as long as the answer took, up to this
};

// Who owns a query: the core until it stores DONE; whoever of the two stores second frees it.
enum query_state { QUERY_RUNS, QUERY_DONE, QUERY_ABANDONED };

struct query {
    struct environment_post post;
    struct control_server *server;
    struct control_request request;
    struct json_object *result;
    const char *why; // constant
    int error;
    _Atomic int state;
};

struct client {
    int descriptor; // -1: closed, and freed at the end of the turn
    size_t received, sent;
    struct query *query; // being answered; nothing is read meanwhile
    uint64_t deadline_ns;
    char *answer; // to be sent
    size_t answer_bytes;
    char line[CONTROL_REQUEST_BYTES_MAX];
};

struct control_server {
    struct control_server_config config;
    bool is_for_readers;
    struct control_server *readers; // the server of the read-only socket, or NULL
    char path[sizeof(((struct sockaddr_un *)0)->sun_path)];
    int listener, wake; // wake: an eventfd: an answer is there, or the end
    pthread_t thread;
    _Atomic bool is_ending;
    struct client *clients[CONTROL_CLIENTS_MAX]; // the oldest first
    unsigned client_count;
    // The core's:
    _Atomic unsigned queries; // alive
    struct wait_queue idle_waiters;
};

// --- queries: the core's side ----------------------------------------------------------------

static void query_free(struct query *query)
{
    control_request_deinit(&query->request);
    json_object_put(query->result);
    free(query);
}

static void wake_thread(struct control_server *server)
{
    uint64_t one = 1;
    ssize_t written = write(server->wake, &one, sizeof(one));
    (void)written;
}

static void run_query(void *argument)
{
    struct query *query = argument;
    struct control_server *server = query->server;
    const struct control_server_config *config = &server->config;
    if (strcmp(query->request.verb, "batch") == 0)
        query->error =
            control_batch_run(config, query->request.arguments, query->result, &query->why);
    else
        query->error = config->handle(config->context, query->request.verb,
                                      query->request.arguments, query->result, &query->why);
    if (atomic_exchange(&query->state, QUERY_DONE) == QUERY_ABANDONED)
        query_free(query);
    else
        wake_thread(server);
    if (atomic_fetch_sub(&server->queries, 1) == 1)
        wait_queue_wake_all(config->environment->scheduler, &server->idle_waiters);
}

static void on_query(struct environment_post *post)
{
    struct query *query = (struct query *)post;
    coroutine_start(query->server->config.environment->scheduler, "control", run_query, query);
}

// --- answers ---------------------------------------------------------------------------------

static void set_answer(struct client *client, struct json_object *answer)
{
    size_t length;
    const char *text = json_object_to_json_string_length(answer, JSON_C_TO_STRING_PLAIN, &length);
    client->answer = memory_new(length + 1);
    memcpy(client->answer, text, length);
    client->answer[length] = '\n';
    client->answer_bytes = length + 1;
    client->sent = 0;
    json_object_put(answer);
}

static struct json_object *error_answer(int result, const char *why, bool is_unfinished)
{
    struct json_object *answer = json_object_new_object();
    json_add_flag(answer, "ok", false);
    json_add_text(answer, "error", why != NULL ? why : error_text(result));
    json_add_signed(answer, "errno", error_to_errno(result));
    json_add_signed(answer, "code", error_is_check(result) ? -result : 0);
    json_add_flag(answer, "unfinished", is_unfinished);
    return answer;
}

static void set_error(struct client *client, int result, const char *why)
{
    set_answer(client, error_answer(result, why, false));
}

static void set_result(struct client *client, struct query *query)
{
    if (query->error != 0) {
        set_error(client, query->error, query->why);
        return;
    }
    struct json_object *answer = json_object_new_object();
    json_add_flag(answer, "ok", true);
    json_object_object_add(answer, "result", json_object_get(query->result));
    set_answer(client, answer);
}

// --- requests --------------------------------------------------------------------------------

// In short steps, because the core waits for this thread when the server ends.
static void pause_for_readers(const struct control_server *server, uint64_t ns)
{
    uint64_t steps = server->is_for_readers ? ns / READER_PAUSE_NS : 0;
    for (; steps > 0 && !atomic_load(&server->is_ending); steps--)
        nanosleep(&(struct timespec){.tv_nsec = READER_PAUSE_NS}, NULL);
}

static uint64_t cost_of_answer_ns(const struct client *client)
{
    uint64_t asked_ns = client->deadline_ns - (uint64_t)CONTROL_PATIENCE_MS * 1000000;
    uint64_t took_ns = environment_event_now_ns() - asked_ns;
    return (took_ns < READER_PAUSE_COST_NS_MAX ? took_ns : READER_PAUSE_COST_NS_MAX) +
           client->answer_bytes / READER_PAUSE_BYTES * READER_PAUSE_NS;
}

static void set_mount_point(struct client *client, const char *mount_point)
{
    struct query query = {.result = json_object_new_object()};
    json_add_text(query.result, "mount", mount_point);
    set_result(client, &query);
    json_object_put(query.result);
}

// True if the request does not go to the core; the client then has its answer.
static bool answer_reader(struct control_server *server, struct client *client,
                          struct control_request *request)
{
    enum reader_access access = control_readers_admit(request);
    unsigned limit = access == READER_ALLOWED ? READER_QUERIES_MAX : READER_WAITING_MAX;
    if (strcmp(request->verb, "mount-point") == 0)
        set_mount_point(client, server->config.mount_point);
    else if (access == READER_DENIED)
        set_error(
            client, -EACCES,
            "permission denied: only root can run this command; members of group " CONTROL_GROUP
            " can only show status");
    else if (atomic_load(&server->queries) >= limit)
        set_error(client, -EBUSY,
                  "too many requests of unprivileged users are waiting; try again, or run as root");
    return client->answer != NULL;
}

static void take_request(struct control_server *server, struct client *client, size_t length)
{
    struct control_request request;
    const char *why;
    pause_for_readers(server, READER_PAUSE_NS);
    if (!control_request_parse(client->line, length, &request, &why)) {
        set_error(client, -EINVAL, why);
        return;
    }
    if (server->is_for_readers && answer_reader(server, client, &request)) {
        control_request_deinit(&request);
        return;
    }
    struct query *query = calloc(1, sizeof(*query));
    CHECK(query != NULL);
    query->server = server;
    query->request = request;
    query->result = json_object_new_object();
    query->post.function = on_query;
    client->query = query;
    client->deadline_ns = environment_event_now_ns() + (uint64_t)CONTROL_PATIENCE_MS * 1000000;
    atomic_fetch_add(&server->queries, 1);
    environment_event_post(server->config.environment, &query->post);
}

// Answers the next whole line, if there is one and nothing is being answered.
static void take_line(struct control_server *server, struct client *client)
{
    if (client->query != NULL || client->answer != NULL)
        return;
    char *newline = memchr(client->line, '\n', client->received);
    if (newline == NULL) {
        if (client->received == sizeof(client->line)) {
            client->received = 0;
            pause_for_readers(server, READER_PAUSE_NS);
            set_error(client, -EMSGSIZE, "the request is too long");
        }
        return;
    }
    size_t length = (size_t)(newline - client->line);
    take_request(server, client, length);
    client->received -= length + 1;
    memmove(client->line, newline + 1, client->received);
}

// --- clients ---------------------------------------------------------------------------------

static void client_close(struct client *client)
{
    if (client->query != NULL &&
        atomic_exchange(&client->query->state, QUERY_ABANDONED) == QUERY_DONE)
        query_free(client->query);
    close(client->descriptor);
    free(client->answer);
    client->query = NULL;
    client->answer = NULL;
    client->descriptor = -1;
}

static void refuse_stranger(int descriptor)
{
    struct client stranger = {.descriptor = descriptor};
    set_error(&stranger, -EACCES, CONTROL_NOT_A_MEMBER);
    send(descriptor, stranger.answer, stranger.answer_bytes, MSG_NOSIGNAL);
    client_close(&stranger);
}

static void remove_closed_clients(struct control_server *server)
{
    unsigned kept = 0;
    for (unsigned i = 0; i < server->client_count; i++) {
        if (server->clients[i]->descriptor >= 0)
            server->clients[kept++] = server->clients[i];
        else
            free(server->clients[i]);
    }
    server->client_count = kept;
}

// A reader takes the place of the oldest one, so that idle connections cannot keep other readers
// out.
static void add_client(struct control_server *server, int descriptor)
{
    if (server->is_for_readers && server->client_count == CONTROL_READERS_MAX) {
        client_close(server->clients[0]);
        remove_closed_clients(server);
    }
    struct client *client = memory_new(sizeof(*client));
    client->descriptor = descriptor;
    server->clients[server->client_count++] = client;
}

static void accept_client(struct control_server *server)
{
    pause_for_readers(server, READER_PAUSE_NS);
    int descriptor = accept4(server->listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (descriptor < 0)
        return;
    if (server->is_for_readers && !control_readers_is_member(descriptor)) {
        refuse_stranger(descriptor);
        return;
    }
    if (server->is_for_readers || local_socket_is_root(descriptor))
        add_client(server, descriptor);
    else
        close(descriptor);
}

static void receive(struct client *client)
{
    ssize_t got = recv(client->descriptor, client->line + client->received,
                       sizeof(client->line) - client->received, 0);
    if (got > 0)
        client->received += (size_t)got;
    else if (got == 0 || (errno != EAGAIN && errno != EINTR))
        client_close(client);
}

static void send_answer(struct client *client)
{
    ssize_t sent = send(client->descriptor, client->answer + client->sent,
                        client->answer_bytes - client->sent, MSG_NOSIGNAL);
    if (sent > 0)
        client->sent += (size_t)sent;
    else if (sent < 0 && errno != EAGAIN && errno != EINTR)
        client_close(client);
    if (client->descriptor < 0 || client->sent < client->answer_bytes)
        return;
    free(client->answer);
    client->answer = NULL;
}

static void look_at_query(struct client *client, uint64_t now_ns)
{
    struct query *query = client->query;
    if (query == NULL)
        return;
    bool is_done = atomic_load(&query->state) == QUERY_DONE;
    if (!is_done && now_ns < client->deadline_ns)
        return;
    if (!is_done && atomic_exchange(&query->state, QUERY_ABANDONED) != QUERY_DONE) {
        client->query = NULL;
        const char *why =
            "the daemon did not answer in time: it is waiting for other nodes or for the LUN";
        set_answer(client, error_answer(-EBUSY, why, true));
        return;
    }
    set_result(client, query);
    client->query = NULL;
    query_free(query);
}

// --- the thread ------------------------------------------------------------------------------

static int prepare_poll(struct control_server *server, struct pollfd *polled)
{
    int wait_ms = -1;
    uint64_t now_ns = environment_event_now_ns();
    bool has_place = server->client_count < CONTROL_CLIENTS_MAX;
    polled[0] = (struct pollfd){.fd = has_place ? server->listener : -1, .events = POLLIN};
    polled[1] = (struct pollfd){.fd = server->wake, .events = POLLIN};
    for (unsigned i = 0; i < server->client_count; i++) {
        const struct client *client = server->clients[i];
        short events = client->answer != NULL ? POLLOUT : client->query != NULL ? 0 : POLLIN;
        polled[2 + i] = (struct pollfd){.fd = client->descriptor, .events = events};
        if (client->query == NULL)
            continue;
        int left_ms =
            client->deadline_ns > now_ns ? (int)((client->deadline_ns - now_ns) / 1000000) + 1 : 0;
        if (wait_ms < 0 || left_ms < wait_ms)
            wait_ms = left_ms;
    }
    return wait_ms;
}

static void serve_client(struct control_server *server, struct client *client, short events)
{
    bool had_query = client->query != NULL;
    look_at_query(client, environment_event_now_ns());
    if (had_query && client->answer != NULL)
        pause_for_readers(server, cost_of_answer_ns(client));
    if ((events & POLLIN) != 0)
        receive(client);
    else if ((events & (POLLHUP | POLLERR)) != 0)
        client_close(client);
    if (client->descriptor >= 0 && client->answer != NULL)
        send_answer(client);
    // Also when nothing came: a client may have sent several requests at once.
    if (client->descriptor >= 0)
        take_line(server, client);
}

static void *serve(void *argument)
{
    struct control_server *server = argument;
    struct pollfd polled[2 + CONTROL_CLIENTS_MAX];
    pthread_setname_np(pthread_self(), server->is_for_readers ? "lunfs-readers" : "lunfs-control");
    while (!atomic_load(&server->is_ending)) {
        int wait_ms = prepare_poll(server, polled);
        if (poll(polled, 2 + server->client_count, wait_ms) < 0 && errno != EINTR)
            break;
        uint64_t news;
        if ((polled[1].revents & POLLIN) != 0 && read(server->wake, &news, sizeof(news)) < 0)
            continue;
        for (unsigned i = 0; i < server->client_count; i++)
            serve_client(server, server->clients[i], polled[2 + i].revents);
        remove_closed_clients(server);
        if ((polled[0].revents & POLLIN) != 0)
            accept_client(server);
    }
    return NULL;
}

// --- start and end ---------------------------------------------------------------------------

static void server_close(struct control_server *server)
{
    for (unsigned i = 0; i < server->client_count; i++)
        client_close(server->clients[i]);
    remove_closed_clients(server);
    if (server->listener >= 0) {
        unlink(server->path);
        close(server->listener);
    }
    if (server->wake >= 0)
        close(server->wake);
    free(server);
}

static int server_start(const struct control_server_config *config, bool is_for_readers,
                        struct control_server **out)
{
    // Anybody may connect to the read-only socket; the peer's credentials decide.
    const struct local_socket_access everybody = {geteuid(), getegid(), 0666};
    struct control_server *server = calloc(1, sizeof(*server));
    if (server == NULL)
        return -ENOMEM;
    server->config = *config;
    server->is_for_readers = is_for_readers;
    wait_queue_init(&server->idle_waiters);
    server->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    server->listener = is_for_readers
                           ? local_socket_listen_for(config->path, CONTROL_READERS_MAX, &everybody)
                           : local_socket_listen(config->path, CONTROL_CLIENTS_MAX);
    int result = server->wake < 0 ? -errno : server->listener < 0 ? server->listener : 0;
    if (result == 0) {
        snprintf(server->path, sizeof(server->path), "%s", config->path);
        result = -pthread_create(&server->thread, NULL, serve, server);
    }
    if (result != 0) {
        log_error(config->log, 0, "cannot create the control socket %s: %s", config->path,
                  strerror(-result));
        server_close(server);
        return result;
    }
    *out = server;
    return 0;
}

int control_server_start(const struct control_server_config *config, struct control_server **out)
{
    int result = server_start(config, false, out);
    if (result != 0 || config->mount_point == NULL)
        return result;
    struct control_server_config readers = *config;
    TEXT(path, sizeof((*out)->path) + sizeof(CONTROL_READERS_SUFFIX));
    text_add(&path, "%s" CONTROL_READERS_SUFFIX, config->path);
    readers.path = path.bytes;
    server_start(&readers, true, &(*out)->readers); // a failure is logged; root can still ask
    return 0;
}

static void server_stop(struct control_server *server)
{
    atomic_store(&server->is_ending, true);
    wake_thread(server);
    pthread_join(server->thread, NULL);
}

static void server_free(struct control_server *server)
{
    while (atomic_load(&server->queries) > 0)
        wait_queue_wait(server->config.environment->scheduler, &server->idle_waiters);
    server_close(server);
}

void control_server_free(struct control_server *server)
{
    if (server == NULL)
        return;
    server_stop(server);
    if (server->readers != NULL) {
        server_stop(server->readers);
        server_free(server->readers);
    }
    server_free(server);
}

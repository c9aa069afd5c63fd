// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/front/exchange.h"

#include <errno.h>
#include <netdb.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/web/api/channel.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/members.h"
#include "hypervisor/web/api/route.h"
#include "hypervisor/web/front/respond.h"
#include "hypervisor/web/front/websocket.h"

// It is decided once `asset`, `refusal` or `reply` is set.
struct exchange {
    const struct front *front;
    struct MHD_Connection *connection;
    struct route_match match;
    int channel;
    int64_t announced_bytes; // -1: the body is chunked
    char *body;
    size_t body_length;

    const struct asset *asset;
    unsigned refusal; // a status
    char sentence[200];
    struct json_object *reply; // the head of the worker's
};

__attribute__((format(printf, 3, 4))) static bool refuse(struct exchange *exchange, unsigned status,
                                                         const char *format, ...)
{
    struct text sentence;
    va_list arguments;
    text_init(&sentence, exchange->sentence, sizeof(exchange->sentence));
    va_start(arguments, format);
    text_add_arguments(&sentence, format, arguments);
    va_end(arguments);
    exchange->refusal = status;
    return false;
}

static bool is_decided(const struct exchange *exchange)
{
    return exchange->asset != NULL || exchange->refusal != 0 || exchange->reply != NULL;
}

static bool is_upload(const struct exchange *exchange)
{
    return exchange->match.route != NULL && exchange->match.route->handler == HANDLER_UPLOAD;
}

static const char *header_of(const struct exchange *exchange, const char *name)
{
    return MHD_lookup_connection_value(exchange->connection, MHD_HEADER_KIND, name);
}

// --- what the front checks alone -----------------------------------------------------------------

static bool find_route(struct exchange *exchange, const char *method, const char *path)
{
    if (strlen(path) > WEB_PATH_BYTES)
        return refuse(exchange, 414, "the path is longer than %d bytes", WEB_PATH_BYTES);
    int status = route_find(method, path, &exchange->match);
    if (status == 405)
        return refuse(exchange, 405, "this path accepts %s", exchange->match.allowed);
    if (status == 0)
        return true;
    bool is_page = strcmp(path, "/") == 0;
    if (path[0] == '/' && (strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0))
        exchange->asset = assets_find(&exchange->front->assets, is_page ? "index.html" : path + 1);
    if (exchange->asset != NULL)
        return false;
    if (is_page && exchange->front->assets.count == 0)
        return refuse(exchange, 404, "the web console is not installed; the API is at " API_PREFIX);
    return refuse(exchange, 404, "no such route; see " API_PREFIX "/openapi.json");
}

// A browser names the page that makes a request. SameSite cookies alone would let another port or a
// sibling host through, and a WebSocket cannot carry the CSRF token.
static bool check_origin(struct exchange *exchange)
{
    const char *origin = header_of(exchange, "Origin"), *host = header_of(exchange, "Host");
    const char *site = header_of(exchange, "Sec-Fetch-Site");
    bool is_own = origin == NULL || (host != NULL && strncmp(origin, "https://", 8) == 0 &&
                                     strcasecmp(origin + 8, host) == 0);
    if (site != NULL && strcmp(site, "same-origin") != 0 && strcmp(site, "none") != 0)
        is_own = false;
    return is_own || refuse(exchange, 403, "requests from other sites are not accepted");
}

static bool check_form(struct exchange *exchange)
{
    const struct route *route = exchange->match.route;
    const char *type = header_of(exchange, "Content-Type");
    if (is_upload(exchange) &&
        (exchange->announced_bytes < 0 || header_of(exchange, "Content-Length") == NULL))
        return refuse(exchange, 411, "an upload needs the header Content-Length");
    if (!is_upload(exchange) && exchange->announced_bytes > WEB_BODY_BYTES)
        return refuse(exchange, 413, "the body is larger than %d bytes", WEB_BODY_BYTES);
    // The login has no CSRF token yet, but a form of another site cannot send this type.
    if (route->handler == HANDLER_LOGIN &&
        (type == NULL || strncasecmp(type, "application/json", 16) != 0))
        return refuse(exchange, 415, "a login needs the header Content-Type: application/json");
    if (MHD_get_connection_values(exchange->connection, MHD_GET_ARGUMENT_KIND, NULL, NULL) >
        WEB_QUERY_PARAMETERS)
        return refuse(exchange, 400, "the query has more than %d parameters", WEB_QUERY_PARAMETERS);
    return true;
}

// --- the conversation with the worker ------------------------------------------------------------

struct query {
    struct json_object *parameters;
    bool is_valid;
};

static enum MHD_Result add_parameter(void *context, enum MHD_ValueKind kind, const char *name,
                                     const char *value)
{
    struct query *query = context;
    char decoded[WEB_TEXT_BYTES + 1];
    (void)kind;
    value = value != NULL ? value : "";
    query->is_valid = percent_decode(value, strlen(value), decoded, sizeof(decoded)) &&
                      !json_object_object_get_ex(query->parameters, name, NULL);
    if (query->is_valid && name[0] != '\0')
        json_add_text(query->parameters, name, decoded);
    return query->is_valid ? MHD_YES : MHD_NO;
}

static void add_address(const struct exchange *exchange, struct json_object *head)
{
    static const char mapped[] = "::ffff:";
    char address[NI_MAXHOST] = "unknown";
    const struct sockaddr *peer =
        MHD_get_connection_info(exchange->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)
            ->client_addr;
    getnameinfo(
        peer, peer->sa_family == AF_INET ? sizeof(struct sockaddr_in) : sizeof(struct sockaddr_in6),
        address, sizeof(address), NULL, 0, NI_NUMERICHOST);
    bool is_mapped = strncmp(address, mapped, strlen(mapped)) == 0 && strchr(address, '.') != NULL;
    json_add_text(head, "address", address + (is_mapped ? strlen(mapped) : 0));
}

static bool add_credential(struct exchange *exchange, struct json_object *head)
{
    const char *authorization = header_of(exchange, "Authorization");
    const char *session = MHD_lookup_connection_value(exchange->connection, MHD_COOKIE_KIND,
                                                      exchange->front->cookie_name);
    // Another scheme may be meant for a proxy.
    if (authorization != NULL && strncasecmp(authorization, "Bearer ", 7) == 0) {
        json_add_text(head, "token", authorization + 7 + strspn(authorization + 7, " "));
    } else if (session != NULL) {
        json_add_text(head, "session", session);
        json_add_text(head, "csrf", header_of(exchange, "X-CSRF-Token"));
    } else if (exchange->match.route->role != ROLE_NONE) {
        return refuse(exchange, 401, "log in, or send the header Authorization: Bearer TOKEN");
    }
    return true;
}

// The worker's next message. NULL if that is its reply, or there is none: the exchange is decided.
static struct json_object *listen_to_worker(struct exchange *exchange)
{
    errno = 0;
    struct json_object *message = channel_receive(exchange->channel);
    if (message == NULL && errno == EAGAIN)
        refuse(exchange, 504, "no result in %d s; the request may still take effect", WEB_REPLY_S);
    else if (message == NULL)
        refuse(exchange, 503, "the service is too busy, or its worker has failed; try again");
    else if (member_number(message, "status") != 0)
        exchange->reply = message;
    return is_decided(exchange) ? NULL : message;
}

static bool authorize(struct exchange *exchange, const char *method, const char *path)
{
    CLEANUP_JSON struct json_object *head = json_object_new_object();
    struct query query = {json_object_new_object(), true};
    json_object_object_add(head, "query", query.parameters);
    json_add_text(head, "method", method);
    json_add_text(head, "path", path);
    add_address(exchange, head);
    if (!add_credential(exchange, head))
        return false;
    MHD_get_connection_values(exchange->connection, MHD_GET_ARGUMENT_KIND, add_parameter, &query);
    if (!query.is_valid)
        return refuse(exchange, 400, "a query parameter is repeated, too long or wrongly encoded");
    exchange->channel = channel_open(exchange->front->control);
    channel_set_timeout(exchange->channel, WEB_REPLY_S);
    channel_send(exchange->channel, head);
    CLEANUP_JSON struct json_object *identity = listen_to_worker(exchange);
    enum role needed = exchange->match.route->role;
    if (identity == NULL)
        return false;
    return role_parse(json_string(identity, "role")) >= needed ||
           refuse(exchange, 403, "this needs the role %s", role_name(needed));
}

static void begin(struct exchange *exchange, const char *method, const char *path)
{
    if (!find_route(exchange, method, path) || !check_origin(exchange) || !check_form(exchange) ||
        !authorize(exchange, method, path))
        return;
    if (route_is_websocket(exchange->match.route) && !websocket_is_requested(exchange->connection))
        refuse(exchange, 400, "this route needs a WebSocket handshake");
    if (!is_upload(exchange))
        return;
    CLEANUP_JSON struct json_object *rest = json_object_new_object();
    json_add_number(rest, "upload_bytes", (uint64_t)exchange->announced_bytes);
    channel_send(exchange->channel, rest);
    json_object_put(listen_to_worker(exchange));
}

// False: close the connection. libmicrohttpd cannot respond in the middle of a body.
static bool take(struct exchange *exchange, const char *data, size_t length)
{
    if (is_upload(exchange) && !is_decided(exchange)) {
        if (!channel_write(exchange->channel, data, length))
            json_object_put(listen_to_worker(exchange));
        return true;
    }
    if (is_upload(exchange))
        return true; // the client reads the reason when it has sent all
    if (length > WEB_BODY_BYTES - exchange->body_length)
        return false;
    exchange->body = memory_resize(exchange->body, exchange->body_length + length, 1);
    memcpy(exchange->body + exchange->body_length, data, length);
    exchange->body_length += length;
    return true;
}

static enum MHD_Result finish(struct exchange *exchange)
{
    if (!is_decided(exchange) && !is_upload(exchange)) {
        CLEANUP_JSON struct json_object *rest = json_object_new_object();
        json_object_object_add(
            rest, "body",
            json_object_new_string_len(exchange->body != NULL ? exchange->body : "",
                                       (int)exchange->body_length));
        channel_send(exchange->channel, rest);
    }
    if (!is_decided(exchange))
        json_object_put(listen_to_worker(exchange));
    // Waiting for the worker is not idleness of the client. Setting the timeout anew restarts it.
    MHD_set_connection_option(exchange->connection, MHD_CONNECTION_OPTION_TIMEOUT, 0U);
    MHD_set_connection_option(exchange->connection, MHD_CONNECTION_OPTION_TIMEOUT,
                              (unsigned)WEB_IDLE_S);
    if (exchange->asset != NULL)
        return respond_asset(exchange->connection, exchange->asset);
    if (exchange->reply == NULL)
        return respond_error(exchange->connection, exchange->refusal, exchange->sentence,
                             exchange->refusal == 405 ? exchange->match.allowed : NULL);
    if (member_number(exchange->reply, "status") == MHD_HTTP_SWITCHING_PROTOCOLS)
        return websocket_accept(exchange->connection, &exchange->channel);
    int channel = exchange->channel;
    exchange->channel = -1;
    return respond_from_worker(exchange->front, exchange->connection, exchange->reply, channel);
}

// --- callbacks -----------------------------------------------------------------------------------

static int64_t announced_bytes_of(const struct exchange *exchange)
{
    const char *length = header_of(exchange, "Content-Length");
    if (header_of(exchange, "Transfer-Encoding") != NULL)
        return -1;
    return length != NULL ? strtoll(length, NULL, 10) : 0;
}

enum MHD_Result exchange_advance(void *front, struct MHD_Connection *connection, const char *path,
                                 const char *method, const char *version, const char *data,
                                 size_t *data_length, void **state)
{
    struct exchange *exchange = *state;
    (void)version;
    if (exchange == NULL) {
        *state = exchange = memory_new(sizeof(*exchange));
        exchange->front = front;
        exchange->connection = connection;
        exchange->channel = -1;
        exchange->announced_bytes = announced_bytes_of(exchange);
        begin(exchange, method, path);
        // A response before the body closes the connection, so a small body is read first.
        bool is_large = exchange->announced_bytes < 0 || exchange->announced_bytes > WEB_BODY_BYTES;
        return is_decided(exchange) && is_large ? finish(exchange) : MHD_YES;
    }
    if (*data_length == 0)
        return finish(exchange);
    size_t length = *data_length;
    *data_length = 0;
    return take(exchange, data, length) ? MHD_YES : MHD_NO;
}

void exchange_end(void *front, struct MHD_Connection *connection, void **state,
                  enum MHD_RequestTerminationCode code)
{
    struct exchange *exchange = *state;
    (void)front;
    (void)connection;
    (void)code;
    if (exchange == NULL)
        return;
    cleanup_close_descriptor(&exchange->channel);
    json_object_put(exchange->reply);
    free(exchange->body);
    free(exchange);
    *state = NULL;
}

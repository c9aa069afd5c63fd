// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/front/respond.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/random.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/json.h"
#include "base/memory.h"
#include "base/text.h"
#include "hypervisor/errors/codes.h"
#include "hypervisor/web/api/channel.h"
#include "hypervisor/web/api/members.h"

#define NONCE_MARK "__NONCE__"

enum { BLOCK_BYTES = 64 * 1024 };

enum MHD_Result respond_queue(struct MHD_Connection *connection, unsigned status,
                              struct MHD_Response *response, const char *nonce)
{
    static const char *const headers[][2] = {
        {"X-Content-Type-Options", "nosniff"},
        {"Referrer-Policy", "same-origin"},
        {"Cross-Origin-Opener-Policy", "same-origin"},
        {"Cross-Origin-Resource-Policy", "same-origin"},
    };
    TEXT(policy, 400);
    if (response == NULL)
        return MHD_NO;
    text_add(&policy, "default-src 'none'; script-src 'self'; style-src 'self'");
    if (nonce != NULL)
        text_add(&policy, " 'nonce-%s'", nonce);
    text_add(&policy, "; img-src 'self' data: blob:; font-src 'self'; connect-src 'self'; "
                      "base-uri 'none'; form-action 'none'; frame-ancestors 'none'");
    MHD_add_response_header(response, "Content-Security-Policy", policy.bytes);
    for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++)
        MHD_add_response_header(response, headers[i][0], headers[i][1]);
    MHD_add_response_header(response, "Cache-Control",
                            MHD_get_response_header(response, "ETag") != NULL ? "no-cache"
                                                                              : "no-store");
    if (status == MHD_HTTP_UNAUTHORIZED)
        MHD_add_response_header(response, "WWW-Authenticate", "Bearer");
    enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

static struct MHD_Response *response_of(char *bytes, size_t length, const char *type,
                                        enum MHD_ResponseMemoryMode mode)
{
    struct MHD_Response *response = MHD_create_response_from_buffer(length, bytes, mode);
    if (response != NULL)
        MHD_add_response_header(response, "Content-Type", type);
    return response;
}

enum MHD_Result respond_error(struct MHD_Connection *connection, unsigned status,
                              const char *sentence, const char *allowed)
{
    CLEANUP_JSON struct json_object *error = members_error((int)status, CODE_NONE, sentence);
    CLEANUP_FREE char *text = members_to_text(error);
    size_t length = strlen(text);
    text[length++] = '\n';
    struct MHD_Response *response =
        response_of(text, length, "application/json", MHD_RESPMEM_MUST_COPY);
    if (response != NULL && allowed != NULL)
        MHD_add_response_header(response, "Allow", allowed);
    return respond_queue(connection, status, response, NULL);
}

// --- the console ---------------------------------------------------------------------------------

static enum MHD_Result respond_page(struct MHD_Connection *connection, const struct asset *asset)
{
    uint8_t random[16];
    struct text page;
    TEXT(nonce, 2 * sizeof(random) + 1);
    CHECK(getrandom(random, sizeof(random), 0) == sizeof(random));
    for (size_t i = 0; i < sizeof(random); i++)
        text_add(&nonce, "%02x", random[i]);
    size_t capacity = (asset->length / strlen(NONCE_MARK) + 1) * nonce.length + 1;
    CLEANUP_FREE char *bytes = memory_new(capacity);
    text_init(&page, bytes, capacity);
    const char *rest = asset->bytes;
    for (const char *mark = strstr(rest, NONCE_MARK); mark != NULL;
         mark = strstr(rest, NONCE_MARK)) {
        text_add(&page, "%.*s%s", (int)(mark - rest), rest, nonce.bytes);
        rest = mark + strlen(NONCE_MARK);
    }
    text_add(&page, "%s", rest);
    return respond_queue(connection, MHD_HTTP_OK,
                         response_of(bytes, page.length, asset->type, MHD_RESPMEM_MUST_COPY),
                         nonce.bytes);
}

enum MHD_Result respond_asset(struct MHD_Connection *connection, const struct asset *asset)
{
    if (strcmp(asset->name, "index.html") == 0)
        return respond_page(connection, asset);
    const char *known = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, "If-None-Match");
    bool is_current = known != NULL && strcmp(known, asset->tag) == 0;
    struct MHD_Response *response =
        response_of(asset->bytes, asset->length, asset->type, MHD_RESPMEM_PERSISTENT);
    if (response != NULL)
        MHD_add_response_header(response, "ETag", asset->tag);
    return respond_queue(connection, is_current ? MHD_HTTP_NOT_MODIFIED : MHD_HTTP_OK, response,
                         NULL);
}

// --- a worker's reply ----------------------------------------------------------------------------

struct body {
    int channel;
    bool is_framed;
    uint32_t frame_left;
};

static ssize_t read_body(void *context, uint64_t position, char *bytes, size_t capacity)
{
    struct body *body = context;
    (void)position;
    ssize_t count = body->is_framed
                        ? channel_read_framed(body->channel, &body->frame_left, bytes, capacity)
                        : TEMP_FAILURE_RETRY(recv(body->channel, bytes, capacity, 0));
    return count > 0    ? count
           : count == 0 ? MHD_CONTENT_READER_END_OF_STREAM
                        : MHD_CONTENT_READER_END_WITH_ERROR;
}

static void end_body(void *context)
{
    close(((struct body *)context)->channel);
    free(context);
}

// RFC 8187: every byte that could end the value is percent-encoded.
static void add_file_name(struct MHD_Response *response, const char *name)
{
    TEXT(value, 3 * NAME_MAX + 64);
    text_add(&value, "attachment; filename*=UTF-8''");
    for (const unsigned char *at = (const unsigned char *)name; *at != '\0'; at++)
        text_add(&value, isalnum(*at) || strchr("-._", *at) != NULL ? "%c" : "%%%02X", *at);
    MHD_add_response_header(response, "Content-Disposition", value.bytes);
}

static void add_headers(const struct front *front, struct MHD_Response *response,
                        struct json_object *head)
{
    const char *session = json_string(head, "session");
    TEXT(cookie, 300);
    TEXT(retry, 24);
    if (json_string(head, "type") != NULL)
        MHD_add_response_header(response, "Content-Type", json_string(head, "type"));
    if (json_string(head, "location") != NULL)
        MHD_add_response_header(response, "Location", json_string(head, "location"));
    if (json_string(head, "filename") != NULL)
        add_file_name(response, json_string(head, "filename"));
    if (session != NULL) {
        text_add(&cookie, "%s=%s; Path=/; Secure; HttpOnly; SameSite=Strict%s", front->cookie_name,
                 session, session[0] == '\0' ? "; Max-Age=0" : "");
        MHD_add_response_header(response, "Set-Cookie", cookie.bytes);
    }
    if (member_number(head, "retry_s") > 0) {
        text_add(&retry, "%d", (int)member_number(head, "retry_s"));
        MHD_add_response_header(response, "Retry-After", retry.bytes);
    }
}

enum MHD_Result respond_from_worker(const struct front *front, struct MHD_Connection *connection,
                                    struct json_object *head, int channel)
{
    int64_t length = member_number(head, "length");
    struct body *context = memory_new(sizeof(*context));
    *context = (struct body){.channel = channel, .is_framed = json_flag(head, "framed")};
    struct MHD_Response *response =
        MHD_create_response_from_callback(length >= 0 ? (uint64_t)length : MHD_SIZE_UNKNOWN,
                                          BLOCK_BYTES, read_body, context, end_body);
    if (response == NULL) {
        end_body(context);
        return MHD_NO;
    }
    add_headers(front, response, head);
    return respond_queue(connection, (unsigned)member_number(head, "status"), response, NULL);
}

// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/group_channel.h"

#include <fcntl.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <poll.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/endian.h"
#include "base/json.h"
#include "base/text.h"
#include "fs/tool/setup/corosync_host.h"
#include "fs/tool/setup/setup.h"

enum { KEYS = 2 };

static const char *const key_paths[KEYS] = {COROSYNC_KEY_PATH, COROSYNC_FORMER_KEY_PATH};

static struct cpg_name name_of(const char *group)
{
    struct cpg_name name = {.length = (uint32_t)strlen(group)};
    text_copy(name.value, sizeof(name.value), group);
    return name;
}

static struct group_channel *channel_of(cpg_handle_t handle)
{
    void *context = NULL;
    cpg_context_get(handle, &context);
    return context;
}

struct signatures {
    uint8_t each[KEYS][SHA256_DIGEST_LENGTH];
};

// False if there is no such key.
static bool sign(const char *key_path, uint32_t node_id, const char *text, size_t length,
                 uint8_t signature[SHA256_DIGEST_LENGTH])
{
    uint8_t key[COROSYNC_KEY_BYTES_MAX];
    struct {
        le32_t node_id;
        uint8_t digest[SHA256_DIGEST_LENGTH];
    } signed_part = {.node_id = le32_make(node_id)};
    CLEANUP_CLOSE int file = open(key_path, O_RDONLY | O_CLOEXEC);
    ssize_t key_bytes = file >= 0 ? read(file, key, sizeof(key)) : -1;
    SHA256((const uint8_t *)text, length, signed_part.digest);
    bool is_signed =
        key_bytes > 0 && HMAC(EVP_sha256(), key, (int)key_bytes, (uint8_t *)&signed_part,
                              sizeof(signed_part), signature, NULL) != NULL;
    explicit_bzero(key, sizeof(key));
    return is_signed;
}

static bool is_genuine(const struct signatures *given, uint32_t node_id, const char *text,
                       size_t length)
{
    bool is = false;
    for (int key = 0; key < KEYS; key++) {
        uint8_t own[SHA256_DIGEST_LENGTH];
        bool has_key = sign(key_paths[key], node_id, text, length, own);
        for (int i = 0; has_key && i < KEYS; i++)
            is |= CRYPTO_memcmp(own, given->each[i], sizeof(own)) == 0;
    }
    return is;
}

static void deliver(cpg_handle_t handle, const struct cpg_name *, uint32_t node_id, uint32_t,
                    void *bytes, size_t length)
{
    const char *text = (char *)bytes + sizeof(struct signatures);
    size_t text_bytes = length - sizeof(struct signatures);
    if (length <= sizeof(struct signatures) || !is_genuine(bytes, node_id, text, text_bytes))
        return;
    struct json_object *message = json_record_decode(text, text_bytes);
    if (message != NULL)
        json_add_number(message, "from", node_id);
    channel_of(handle)->received = message;
}

static void change(cpg_handle_t handle, const struct cpg_name *, const struct cpg_address *,
                   size_t member_count, const struct cpg_address *, size_t,
                   const struct cpg_address *, size_t)
{
    struct group_channel *channel = channel_of(handle);
    if (!channel->has_joined)
        channel->earlier_members = (unsigned)member_count - 1;
    channel->has_joined = true;
}

// Runs at most one callback, so that `received` is never overwritten.
static bool dispatch(struct group_channel *channel, uint64_t deadline)
{
    enum { POLL_MS_MAX = 60000 };
    struct pollfd wanted = {.events = POLLIN};
    cs_error_t result = cpg_dispatch(channel->handle, CS_DISPATCH_ONE_NONBLOCKING);
    uint64_t now = setup_deadline(0);
    if (result != CS_ERR_TRY_AGAIN || now >= deadline)
        return result == CS_OK || result == CS_ERR_TRY_AGAIN;
    return cpg_fd_get(channel->handle, &wanted.fd) == CS_OK &&
           (poll(&wanted, 1, (int)MIN(deadline - now, POLL_MS_MAX)) <= 0 ||
            (wanted.revents & (POLLHUP | POLLERR)) == 0);
}

bool group_channel_open(struct group_channel *channel, const char *group, uint64_t timeout_ms)
{
    cpg_model_v1_data_t model = {.cpg_deliver_fn = deliver, .cpg_confchg_fn = change};
    const struct cpg_name name = name_of(group);
    uint64_t deadline = setup_deadline(timeout_ms);
    cpg_handle_t handle;
    *channel = (struct group_channel){.has_joined = false};
    if (cpg_model_initialize(&handle, CPG_MODEL_V1, (cpg_model_data_t *)&model, channel) != CS_OK)
        return false;
    channel->handle = handle;
    cs_error_t result = cpg_local_get(handle, &channel->own_id);
    while (result == CS_ERR_TRY_AGAIN && setup_pause_until(deadline))
        result = cpg_local_get(handle, &channel->own_id);
    if (result == CS_OK)
        result = cpg_join(handle, &name);
    while (result == CS_ERR_TRY_AGAIN && setup_pause_until(deadline))
        result = cpg_join(handle, &name);
    while (result == CS_OK && !channel->has_joined && setup_deadline(0) < deadline)
        result = dispatch(channel, deadline) ? CS_OK : CS_ERR_LIBRARY;
    if (!channel->has_joined)
        group_channel_close(channel);
    return channel->has_joined;
}

void group_channel_close(struct group_channel *channel)
{
    if (channel->handle != 0)
        cpg_finalize(channel->handle);
    json_object_put(channel->received);
    *channel = (struct group_channel){.has_joined = false};
}

bool group_channel_send(struct group_channel *channel, struct json_object *message,
                        uint64_t timeout_ms)
{
    uint64_t deadline = setup_deadline(timeout_ms);
    struct signatures signatures = {0};
    size_t length;
    cs_error_t result;
    const char *text = json_record_encode(message, JSON_C_TO_STRING_PLAIN, &length);
    if (text == NULL)
        return false;
    for (int key = 0; key < KEYS; key++)
        sign(key_paths[key], channel->own_id, text, length, signatures.each[key]);
    const struct iovec parts[] = {{&signatures, sizeof(signatures)}, {(char *)text, length}};
    do
        result = cpg_mcast_joined(channel->handle, CPG_TYPE_AGREED, parts, 2);
    while (result == CS_ERR_TRY_AGAIN && setup_pause_until(deadline));
    return result == CS_OK;
}

bool group_channel_receive(struct group_channel *channel, uint64_t deadline,
                           struct json_object **message)
{
    bool is_open = true;
    while (is_open && channel->received == NULL && setup_deadline(0) < deadline)
        is_open = dispatch(channel, deadline);
    *message = channel->received;
    channel->received = NULL;
    return is_open || *message != NULL;
}

bool group_channel_has_member(const struct group_channel *channel, const char *group,
                              uint32_t node_id)
{
    struct cpg_name name = name_of(group);
    struct cpg_address members[CPG_MEMBERS_MAX];
    int count = CPG_MEMBERS_MAX;
    if (cpg_membership_get(channel->handle, &name, members, &count) != CS_OK)
        return false;
    for (int i = 0; i < count; i++) {
        if (members[i].nodeid == node_id &&
            (node_id != channel->own_id || members[i].pid != (uint32_t)getpid()))
            return true;
    }
    return false;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/qemu/peers/swtpm_client.h"

#include <string.h>
#include <sys/time.h>

#include "base/endian.h"
#include "hypervisor/engine/qemu/peers/exchange.h"

enum { PATIENCE_S = 60, LENGTH_AT = 2, BLOB_DECRYPTED = 1, INIT_DELETES_VOLATILE = 1 };

bool swtpm_message_get(struct swtpm_message *message, int socket)
{
    be32_t length;
    if (!exchange_get(socket, message->bytes, SWTPM_HEADER_BYTES))
        return false;
    memcpy(&length, message->bytes + LENGTH_AT, sizeof(length));
    message->length = be32_get(length);
    return message->length >= SWTPM_HEADER_BYTES && message->length <= sizeof(message->bytes) &&
           exchange_get(socket, message->bytes + SWTPM_HEADER_BYTES,
                        message->length - SWTPM_HEADER_BYTES);
}

// swtpm takes what one read returns for a request, so it is sent at once. `blob` may be NULL.
static bool ask(const struct swtpm_client *client, const uint32_t *words, size_t count,
                const struct swtpm_blob *blob)
{
    be32_t request[4], result;
    for (size_t i = 0; i < count; i++)
        request[i] = be32_make(words[i]);
    return exchange_put_both(client->control, request, count * sizeof(*request),
                             blob != NULL ? blob->bytes : NULL, blob != NULL ? blob->length : 0) &&
           exchange_get(client->control, &result, sizeof(result)) && be32_get(result) == 0;
}

static bool set_blob(const struct swtpm_client *client, enum swtpm_blob_type type,
                     const struct swtpm_blob *blob)
{
    return blob->length == 0 ||
           ask(client, (const uint32_t[]){SWTPM_SET_BLOB, 0, type, blob->length}, 4, blob);
}

static bool get_blob(const struct swtpm_client *client, enum swtpm_blob_type type,
                     struct swtpm_blob *blob)
{
    struct {
        be32_t flags, whole_length, length;
    } head;
    if (!ask(client, (const uint32_t[]){SWTPM_GET_BLOB, BLOB_DECRYPTED, type, 0}, 4, NULL) ||
        !exchange_get(client->control, &head, sizeof(head)))
        return false;
    blob->length = be32_get(head.length);
    return blob->length > 0 && blob->length <= sizeof(blob->bytes) &&
           exchange_get(client->control, blob->bytes, blob->length);
}

static bool limit_patience(int socket)
{
    const struct timeval patience = {.tv_sec = PATIENCE_S};
    return setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience)) == 0;
}

bool swtpm_client_restore(const struct swtpm_client *client)
{
    be32_t sizes[3];
    return limit_patience(client->commands) && limit_patience(client->control) &&
           ask(client, (const uint32_t[]){SWTPM_STOP}, 1, NULL) &&
           ask(client, (const uint32_t[]){SWTPM_SET_BUFFER_SIZE, SWTPM_MESSAGE_BYTES_MAX}, 2,
               NULL) &&
           exchange_get(client->control, sizes, sizeof(sizes)) &&
           set_blob(client, SWTPM_PERMANENT, &client->permanent) &&
           set_blob(client, SWTPM_VOLATILE, &client->transient) &&
           ask(client, (const uint32_t[]){SWTPM_INIT, INIT_DELETES_VOLATILE}, 2, NULL);
}

static void copy_blob(struct swtpm_blob *to, const struct swtpm_blob *from)
{
    to->length = from->length;
    memcpy(to->bytes, from->bytes, from->length);
}

bool swtpm_client_execute(struct swtpm_client *client, const struct swtpm_message *command,
                          struct swtpm_message *response)
{
    if (!exchange_put(client->commands, command->bytes, command->length) ||
        !swtpm_message_get(response, client->commands) ||
        !get_blob(client, SWTPM_PERMANENT, &client->next[0]) ||
        !get_blob(client, SWTPM_VOLATILE, &client->next[1]))
        return false;
    copy_blob(&client->permanent, &client->next[0]);
    copy_blob(&client->transient, &client->next[1]);
    return true;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/web/api/channel.h"

#include <errno.h>
#include <json-c/json.h>
#include <string.h>
#include <sys/socket.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "hypervisor/web/api/limits.h"
#include "hypervisor/web/api/members.h"

// A byte of a body may take six in a JSON string.
enum { MESSAGE_BYTES_MAX = 6 * WEB_BODY_BYTES + WEB_HEADER_BYTES, MESSAGE_DEPTH = 3 };

struct envelope {
    struct msghdr message;
    struct iovec part;
    char byte;
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
};

static void envelope_init(struct envelope *envelope)
{
    *envelope = (struct envelope){.message = {.msg_iov = &envelope->part,
                                              .msg_iovlen = 1,
                                              .msg_control = envelope->control,
                                              .msg_controllen = CMSG_LEN(sizeof(int))},
                                  .part = {&envelope->byte, 1}};
}

int channel_open(int control)
{
    struct envelope envelope;
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return -1;
    envelope_init(&envelope);
    struct cmsghdr *header = CMSG_FIRSTHDR(&envelope.message);
    *header = (struct cmsghdr){
        .cmsg_len = CMSG_LEN(sizeof(int)), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(header), &ends[1], sizeof(int));
    bool is_sent = TEMP_FAILURE_RETRY(sendmsg(control, &envelope.message, MSG_NOSIGNAL)) == 1;
    close(ends[1]);
    if (!is_sent)
        close(ends[0]);
    return is_sent ? ends[0] : -1;
}

int channel_accept(int control)
{
    struct envelope envelope;
    int channel = -1;
    envelope_init(&envelope);
    ssize_t count = recvmsg(control, &envelope.message, MSG_CMSG_CLOEXEC);
    if (count < 0)
        return -1;
    struct cmsghdr *header = CMSG_FIRSTHDR(&envelope.message);
    if (header != NULL && header->cmsg_type == SCM_RIGHTS &&
        header->cmsg_len == CMSG_LEN(sizeof(int)))
        memcpy(&channel, CMSG_DATA(header), sizeof(int));
    errno = count == 0 ? EPIPE : EPROTO;
    return channel;
}

void channel_set_timeout(int channel, unsigned seconds)
{
    const struct timeval limit = {.tv_sec = seconds};
    setsockopt(channel, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit));
    setsockopt(channel, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit));
}

bool channel_write(int channel, const void *bytes, size_t length)
{
    for (size_t done = 0; done < length;) {
        ssize_t count = TEMP_FAILURE_RETRY(
            send(channel, (const char *)bytes + done, length - done, MSG_NOSIGNAL));
        if (count <= 0)
            return false;
        done += (size_t)count;
    }
    return true;
}

bool channel_read(int channel, void *bytes, size_t length)
{
    for (size_t done = 0; done < length;) {
        ssize_t count = TEMP_FAILURE_RETRY(recv(channel, (char *)bytes + done, length - done, 0));
        if (count == 0)
            errno = EPIPE;
        if (count <= 0)
            return false;
        done += (size_t)count;
    }
    return true;
}

bool channel_send(int channel, struct json_object *message)
{
    size_t length = 0;
    const char *text = json_object_to_json_string_length(message, JSON_C_TO_STRING_PLAIN, &length);
    const uint32_t prefix = (uint32_t)length;
    return text != NULL && channel_write(channel, &prefix, sizeof(prefix)) &&
           channel_write(channel, text, length);
}

struct json_object *channel_receive(int channel)
{
    uint32_t length;
    if (!channel_read(channel, &length, sizeof(length)) || length > MESSAGE_BYTES_MAX)
        return NULL;
    CLEANUP_FREE char *text = memory_new(length + 1);
    if (!channel_read(channel, text, length))
        return NULL;
    struct json_object *message = members_parse(text, length, MESSAGE_DEPTH, NULL);
    if (json_object_is_type(message, json_type_object))
        return message;
    json_object_put(message);
    return NULL;
}

bool channel_write_frame(int channel, const void *bytes, uint32_t length)
{
    return channel_write(channel, &length, sizeof(length)) && channel_write(channel, bytes, length);
}

ssize_t channel_read_framed(int channel, uint32_t *left, void *bytes, size_t capacity)
{
    if (*left == 0 && !channel_read(channel, left, sizeof(*left)))
        return -1;
    uint32_t length = *left < capacity ? *left : (uint32_t)capacity;
    *left -= length;
    return channel_read(channel, bytes, length) ? (ssize_t)length : -1;
}

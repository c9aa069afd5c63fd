// SPDX-License-Identifier: Apache-2.0
#include "fs/protocol/supervisor_link.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

union control {
    char bytes[CMSG_SPACE(sizeof(int))];
    struct cmsghdr aligned;
};

int supervisor_link_send(int socket, const struct supervisor_message *message, int descriptor)
{
    struct supervisor_message sent = *message;
    union control control = {0};
    struct iovec vector = {&sent, sizeof(sent)};
    struct msghdr header = {.msg_iov = &vector, .msg_iovlen = 1};
    sent.pid = getpid();
    if (descriptor >= 0) {
        header.msg_control = &control;
        header.msg_controllen = sizeof(control);
        struct cmsghdr *rights = CMSG_FIRSTHDR(&header);
        rights->cmsg_level = SOL_SOCKET;
        rights->cmsg_type = SCM_RIGHTS;
        rights->cmsg_len = CMSG_LEN(sizeof(int));
        memcpy(CMSG_DATA(rights), &descriptor, sizeof(int));
    }
    return sendmsg(socket, &header, MSG_NOSIGNAL | MSG_DONTWAIT) < 0 ? -errno : 0;
}

int supervisor_link_receive(int socket, bool waits, struct supervisor_message *message,
                            int *descriptor)
{
    union control control = {0};
    struct iovec vector = {message, sizeof(*message)};
    struct msghdr header = {.msg_iov = &vector,
                            .msg_iovlen = 1,
                            .msg_control = &control,
                            .msg_controllen = CMSG_LEN(sizeof(int))};
    *message = (struct supervisor_message){0};
    *descriptor = -1;
    ssize_t got =
        TEMP_FAILURE_RETRY(recvmsg(socket, &header, MSG_CMSG_CLOEXEC | (waits ? 0 : MSG_DONTWAIT)));
    if (got <= 0)
        return got == 0 ? -EPIPE : errno == EAGAIN ? 0 : -errno;
    const struct cmsghdr *rights = CMSG_FIRSTHDR(&header);
    if (rights != NULL && rights->cmsg_level == SOL_SOCKET && rights->cmsg_type == SCM_RIGHTS)
        memcpy(descriptor, CMSG_DATA(rights), sizeof(int));
    message->text[sizeof(message->text) - 1] = '\0';
    return 1;
}

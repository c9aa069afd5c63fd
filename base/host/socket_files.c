// SPDX-License-Identifier: Apache-2.0
#include "base/host/socket_files.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"

union control {
    struct cmsghdr head;
    unsigned char bytes[CMSG_SPACE(SOCKET_FILES_MAX * sizeof(int))];
};

static size_t length_of(const struct iovec *parts, size_t count)
{
    size_t length = 0;
    for (size_t i = 0; i < count; i++)
        length += parts[i].iov_len;
    return length;
}

bool socket_files_send(int socket, const struct iovec *parts, size_t part_count, const int *files,
                       unsigned file_count, int flags)
{
    union control control = {.bytes = {0}};
    struct msghdr whole = {.msg_iov = (struct iovec *)parts, .msg_iovlen = part_count};
    size_t file_bytes = file_count * sizeof(int);
    CHECK(file_count <= SOCKET_FILES_MAX);
    if (file_count > 0) {
        whole.msg_control = &control;
        whole.msg_controllen = CMSG_SPACE(file_bytes);
        control.head = (struct cmsghdr){CMSG_LEN(file_bytes), SOL_SOCKET, SCM_RIGHTS};
        memcpy(CMSG_DATA(&control.head), files, file_bytes);
    }
    return TEMP_FAILURE_RETRY(sendmsg(socket, &whole, flags | MSG_NOSIGNAL)) ==
           (ssize_t)length_of(parts, part_count);
}

// The kernel closes those for which there is no room.
bool socket_files_receive(int socket, void *bytes, size_t length, int *files, unsigned file_count,
                          int flags)
{
    union control control = {.bytes = {0}};
    struct iovec part = {bytes, length};
    struct msghdr whole = {.msg_iov = &part, .msg_iovlen = 1};
    CHECK(file_count <= SOCKET_FILES_MAX);
    if (file_count > 0) {
        whole.msg_control = &control;
        whole.msg_controllen = CMSG_LEN(file_count * sizeof(int));
    }
    for (unsigned i = 0; i < file_count; i++)
        files[i] = -1;
    ssize_t got = TEMP_FAILURE_RETRY(recvmsg(socket, &whole, flags | MSG_CMSG_CLOEXEC));
    if (file_count > 0 && got > 0 && whole.msg_controllen >= CMSG_LEN(sizeof(int)))
        memcpy(files, CMSG_DATA(&control.head), control.head.cmsg_len - CMSG_LEN(0));
    for (unsigned i = 0; i < file_count && got != (ssize_t)length; i++) {
        if (files[i] >= 0)
            close(files[i]);
        files[i] = -1;
    }
    return got == (ssize_t)length;
}

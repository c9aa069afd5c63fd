// SPDX-License-Identifier: Apache-2.0
// Messages between processes of a host, with open files beside their bytes (SCM_RIGHTS, unix(7)).
// sendmsg and recvmsg are all that a confined process needs for them.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/uio.h>

enum { SOCKET_FILES_MAX = 8 };

// All of the parts, as one message; the files stay the caller's, too. `flags` are sendmsg's.
bool socket_files_send(int socket, const struct iovec *parts, size_t part_count, const int *files,
                       unsigned file_count, int flags);
// `length` bytes, and as many of `files` as came beside them, the caller's; the others are -1.
// False: nothing has come, or less, and no file is left open.
bool socket_files_receive(int socket, void *bytes, size_t length, int *files, unsigned file_count,
                          int flags);

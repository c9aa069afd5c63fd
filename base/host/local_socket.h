// SPDX-License-Identifier: Apache-2.0
// Stream sockets between processes of one host: each has a name in the file system.
#pragma once

#include <stdbool.h>
#include <sys/types.h>

// Who may connect.
struct local_socket_access {
    uid_t owner;
    gid_t group;
    mode_t mode;
};

// Removes what stands at `path`; only the owner's processes may connect. A descriptor that never
// blocks, or -errno.
int local_socket_listen(const char *path, int backlog);
// The same with this owner, group and mode; NULL: as above. Another owner takes CAP_CHOWN.
int local_socket_listen_for(const char *path, int backlog,
                            const struct local_socket_access *access);
// Those of the socket at `path`. False if there is none, or if a user may have put it there.
// `is_bound`: the caller has bound this name, which a sticky directory has protected since.
bool local_socket_find_access(const char *path, bool is_bound, struct local_socket_access *access);
// Whether a process has a stream socket bound at this path. That process does not notice the test.
bool local_socket_is_bound(const char *path);
// A descriptor, or -errno.
int local_socket_connect(const char *path);
// The same, but -EAGAIN instead of a wait if the listener's queue is full.
int local_socket_connect_at_once(const char *path);
// Whoever connected had root's rights then.
bool local_socket_is_root(int descriptor);

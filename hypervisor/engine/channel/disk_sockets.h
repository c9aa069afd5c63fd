// SPDX-License-Identifier: Apache-2.0
// How a life's process reaches the back ends of its disks. A jailed one cannot connect to anything,
// so it asks an *usher*: a thread of its parent, which connects only to the sockets of that
// machine.
#pragma once

#include <pthread.h>

#include "base/host/paths.h"

struct machine_options;

// Zeroed: there is none.
struct usher {
    struct paths allowed;
    pthread_t thread;
    int socket;
    bool is_running;
};

// In the parent. Returns the process's end, which the caller closes after the fork, or -1 and
// errno. `usher` must not move until it is stopped.
int usher_start(struct usher *usher, const struct machine_options *machine);
void usher_stop(struct usher *usher);

// In the process, before its first thread: from now on it asks at that end.
void disk_sockets_use_usher(int socket);
// A connection whose answers are awaited for 10 s, or -1 and errno. Any thread.
int disk_socket_connect(const char *path);

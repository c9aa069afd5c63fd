// SPDX-License-Identifier: Apache-2.0
// How a program adds an event to a volume's history (docs/reference/metrics.md). Only root can.
#pragma once

#include <stdbool.h>

struct text;

enum event_level { EVENT_INFO, EVENT_WARNING, EVENT_ERROR };

// Set by a root process that acts for another user, and inherited by the commands that it runs.
#define EVENT_USER_VARIABLE   "LUNFS_USER"
#define EVENT_ORIGIN_VARIABLE "LUNFS_ORIGIN"

// While a volume has no worker, as during a restart or a rejoin, or while its socket is busy, the
// requests are appended to a file beside the socket, for the worker to collect.
#define EVENT_POSTED_SUFFIX ".posted" // appended to the path of the control socket
enum { EVENT_POSTED_BYTES_MAX = 256 << 10 };

// With the terminating zero. Longer texts are cut.
enum {
    EVENT_KIND_BYTES = 48,
    EVENT_MESSAGE_BYTES = 640,
    EVENT_NAME_BYTES = 96, // of a node, a VM, a user or an origin
};

struct event_post {
    const char *kind;    // lowercase letters, digits, '.' and '-': "vm.migrate"
    const char *message; // one sentence, without secrets
    const char *vm;      // or NULL
    const char *vm_id;   // the same
    const char *user;    // NULL: that of event_post_add_user; "": no user caused the event
    const char *origin;  // NULL: $LUNFS_ORIGIN; "": none
    enum event_level level;
};

// Posts to the volume that holds `path`, or to every mounted volume if that is NULL. `path` is
// compared with the mount points as text, so it should be absolute and free of symbolic links.
// Best effort: it never touches the mount, reports no error, keeps errno, and returns within about
// a second.
void event_post(const char *path, const struct event_post *event);

// The same for the volume with this control socket.
void event_post_to_socket(const char *control_socket, const struct event_post *event);

// Whether event_post would find a volume for `path`.
bool event_post_has_volume(const char *path);

// Appends who runs this process: $LUNFS_USER if the process is root's, else the login behind sudo,
// else the name of its user id.
void event_post_add_user(struct text *text);

// "info", "warning" or "error".
const char *event_level_name(enum event_level level);

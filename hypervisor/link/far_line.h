// SPDX-License-Identifier: Apache-2.0
// A machine's console and its control socket, for the other nodes of the cluster: what is said goes
// through corosync, whose nodes know each other already, in a group of the machine's own.
//
//   lunvm console ─► far_line_open ═ corosync ═ far_lines ─► socket of the keeper's
//
// Messages begin with a struct far_message; each process has one line at a time. Who goes is seen
// by the group.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct event;
struct event_base;

enum { FAR_LINE_BYTES_MAX = 4096, FAR_LINES_MAX = 16 };

enum far_kind {
    FAR_OPEN = 1, // to the keeper: the name of a socket follows
    FAR_BYTES,    // to the keeper
    FAR_CLOSE,
    FAR_ANSWER, // from the keeper to the process `pid` on `node`
    FAR_HANG_UP,
};

struct far_message {
    uint32_t kind, node, pid;
};

// --- the keeper's side ---------------------------------------------------------------------------

struct far_lines;

// Lines end at the sockets in `folder`. NULL: there is no corosync, and no other node that asks.
// It waits for as long as corosync hangs, and any thread may call it.
struct far_lines *far_lines_new(const char *group, const char *folder);
// Its callbacks never wait for corosync. `loss`, which may be NULL, is made active when corosync
// has gone. The lines are of no use from then on.
void far_lines_serve(struct far_lines *lines, struct event_base *base, struct event *loss);
// After far_lines_serve.
void far_lines_free(struct far_lines *lines); // NULL is ignored

// --- the other side ------------------------------------------------------------------------------

// A socket that is connected with `name` in the keeper's folder, or -errno: -ENOTCONN, nobody is in
// the group; -EHOSTUNREACH, there is no corosync.
int far_line_open(const char *group, const char *name);

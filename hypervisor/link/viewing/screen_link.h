// SPDX-License-Identifier: Apache-2.0
// A connection to the screen of a running VM, on any node. Its user keeps a frame of its own up to
// date, and that frame outlives the connection: so a VNC session does not notice a migration.
//
//   this node      user ─► the VM's frame and inputs, from the supervisor's socket "screen"
//   another node   user ═ TLS ═► lunvm listen ─► the same there (screen_relay.h)
//
// Pictures do not go through corosync as the console does. Its messages reach every node in one
// order, so megabytes of them would delay the membership that the file system depends on.
//
// All functions that return false have put one sentence into the link's `why`.
#pragma once

#include "hypervisor/link/nodes.h"
#include "hypervisor/link/screen/screen_frame.h"
#include "hypervisor/link/section.h"

struct vm;

// Zeroed: closed.
struct screen_link {
    struct text *why;
    // On this node:
    const struct screen_frame *frame; // NULL: the link is not local
    int supervisor, inputs;
    bool is_held[UINT8_MAX + 1]; // the keys that this link has pressed and not released
    uint8_t buttons;             // likewise
    // To another node, which hangs up after LINK_PATIENCE_S without an input of any kind:
    struct section_stream relay;
    char node[NODE_TEXT_BYTES];
};

// Close the link whatever these return. `path` is the socket "screen" of a VM on this node.
bool screen_link_open(struct screen_link *link, const struct vm *vm, struct text *why);
bool screen_link_open_local(struct screen_link *link, const char *path, struct text *why);
// What the link still holds down is released, also if its process is killed or its network fails.
void screen_link_close(struct screen_link *link);
bool screen_link_is_open(const struct screen_link *link);

// Any input but SCREEN_CAPTURE.
bool screen_link_send(struct screen_link *link, const struct screen_input *input);
// Makes `frame` show the screen as it is now. Earlier inputs have reached the devices by then. A
// link serves only one frame.
bool screen_link_capture(struct screen_link *link, struct screen_frame *frame);
// Of a local link: captures into link->frame, and copies the picture.
bool screen_link_refresh(struct screen_link *link, struct screen_picture *picture);

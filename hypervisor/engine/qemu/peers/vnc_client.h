// SPDX-License-Identifier: Apache-2.0
// A client of QEMU's VNC server (RFC 6143), for raw pixels only. The server is not trusted.
//
// What returns false has found the server gone or speaking nonsense; close the client then.
#pragma once

#include "hypervisor/link/screen/screen_frame.h"

struct vnc_client {
    int socket;
    uint16_t width, height; // of the server's screen
    // The screen as a linear mode of 32 bits, cut to the largest size that a frame can have.
    struct screen_picture picture;
    uint8_t *memory; // VGA_MEMORY_BYTES; NULL: the client is closed
    bool is_asking;  // for pixels that have not come yet
    bool is_whole;   // it has asked for all of the screen since that got its size
};

// `client` is zeroed or closed, and takes `socket`.
bool vnc_client_open(struct vnc_client *client, int socket);
void vnc_client_close(struct vnc_client *client);

// When `is_asking` is false again, the picture is not older than this call.
bool vnc_client_ask(struct vnc_client *client);
// Waits for one message of the server.
bool vnc_client_hear(struct vnc_client *client);

// `key` is as in screen_keys.h.
bool vnc_client_send_key(const struct vnc_client *client, uint8_t key, bool is_down);
bool vnc_client_send_pointer(const struct vnc_client *client, const struct pointer_event *event);

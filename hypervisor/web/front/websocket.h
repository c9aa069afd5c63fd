// SPDX-License-Identifier: Apache-2.0
// WebSocket (RFC 6455) for the consoles: the payload of messages is the byte stream of a channel.
#pragma once

#include <microhttpd.h>
#include <stdbool.h>

bool websocket_is_requested(struct MHD_Connection *connection);
// Upgrades the connection. `*channel` is taken, and set to -1, once the client has got the reply.
enum MHD_Result websocket_accept(struct MHD_Connection *connection, int *channel);

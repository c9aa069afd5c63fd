// SPDX-License-Identifier: Apache-2.0
// The process that faces the network: TLS, HTTP and WebSocket, with a thread for each connection.
// It runs in the sandbox of sandbox.h and passes API requests to the broker (api/channel.h).
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "hypervisor/web/front/assets.h"
#include "hypervisor/web/front/credentials.h"

struct text;

struct front {
    int listener, control;
    int replacements; // the listener of credentials.h
    struct credentials credentials;
    uid_t user;
    gid_t group;
    const char *root;              // an empty directory
    const char *certificate, *key; // PEM
    const char *url;
    struct assets assets;
    // Browsers send a cookie to all ports of a host, and tunnels to several nodes share one.
    char cookie_name[96];
};

// Gives up its privileges and serves until the broker ends. False with a sentence in `why`.
bool front_run(struct front *front, struct text *why);

// SPDX-License-Identifier: Apache-2.0
// `lunfs metrics --listen`: serves GET /metrics over plain HTTP, without authentication.
#pragma once

#include <stdbool.h>
#include <sys/socket.h>

struct scrape_request;
struct text;

struct metrics_address {
    struct sockaddr_storage storage;
    int length;
};

// "PORT" or ":PORT" for loopback, "192.0.2.1:PORT" or "[2001:db8::1]:PORT".
bool metrics_address_parse(const char *string, struct metrics_address *address);
// Returns true after SIGINT or SIGTERM, or false with a sentence in `why` if it cannot start.
bool metrics_serve(const struct metrics_address *address, const struct scrape_request *request,
                   struct text *why);

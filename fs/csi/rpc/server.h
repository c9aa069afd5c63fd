// SPDX-License-Identifier: Apache-2.0
// A server for unary gRPC calls on UNIX sockets, on the C interface of the gRPC library. It runs
// until the process ends.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct text;

struct rpc_bytes {
    void *bytes;
    size_t length;
};

// On a thread of its own for each call. True with `reply`, which the server frees; false with the
// gRPC status as the code of `why`.
typedef bool rpc_handler(const void *context, const char *method, struct rpc_bytes request,
                         struct rpc_bytes *reply, struct text *why);

// `sockets` are absolute paths, and end with NULL. A socket of an earlier server is replaced.
bool rpc_server_start(const char *const *sockets, rpc_handler *handle, const void *context,
                      struct text *why);

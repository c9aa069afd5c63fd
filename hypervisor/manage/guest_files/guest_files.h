// SPDX-License-Identifier: Apache-2.0
// The files of a guest in a backup.
//
//   command ──► file server ──► libguestfs ──► QEMU ── NBD ──► disk server ──► chain, or restic
//
// A start takes seconds, so a backup can be kept open on a host. Its server listens at an abstract
// socket, which no kill leaves behind. Otherwise each request has a server that ends with the
// caller.
#pragma once

#include <stdbool.h>

struct text;

struct guest_request {
    const char *place, *backup;
    const char *verb, *path; // as in file_server.h; the path is not NULL
    int output;              // gets the data; after a failure it may have a part
    unsigned idle_s;         // of "open", and otherwise 0
    bool needs_open;         // it starts no server
};

// False with one sentence in `why`. After a success that has a warning, or is empty. Closing a
// backup that is not open succeeds. The caller has one thread.
bool guest_files_request(const struct guest_request *request, struct text *why);

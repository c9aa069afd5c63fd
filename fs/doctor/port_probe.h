// SPDX-License-Identifier: Apache-2.0
// Whether TCP ports of other hosts can be reached. The handshake is aborted before its last packet,
// so the listening program normally sees no connection and logs nothing.
#pragma once

#include <stddef.h>

struct port_probe {
    const char *host_name; // for the caller
    const char *address;   // numeric
    unsigned port;
    int error; // the result: 0 if the port is open, else an errno such as ETIMEDOUT
};

// Probes all at once, for at most `timeout_ms`.
void port_probe_all(struct port_probe *probes, size_t count, unsigned timeout_ms);

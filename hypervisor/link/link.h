// SPDX-License-Identifier: Apache-2.0
// The connection between two nodes over which a machine moves: TLS 1.3 without certificates, with a
// key that each makes from corosync's. Who is silent for LINK_PATIENCE_S counts as gone. It
// uses the first of corosync's links that answers, or the address of network.h, and stays on that.
#pragma once

#include "hypervisor/link/nodes.h"
#include "hypervisor/link/section.h"

#define LINK_PORT "7712"

enum { LINK_PATIENCE_S = 20 };

// The version of the protocol of a migration, which both ends tell. Release 0.4.0 was the first
// with 3, and a lower one is refused.
enum { LINK_PROTOCOL = 3 };

// Sockets that listen at this node's addresses, and do not block. Returns their number. `why` gets
// a sentence if one is missing; without the first there is none.
unsigned link_listen(int sockets[NODE_LINKS_MAX], struct text *why);
// One more, at another address of this host; or -1.
int link_listen_at(const char *address, struct text *why);
// Both open the stream, also when they return false, and have this process ignore SIGPIPE. `node`,
// its name in corosync's list, and `peer` outlive the stream.
bool link_connect(struct section_stream *stream, const char *node, struct text *why);
// The same, but `node` may be this one.
bool link_connect_any(struct section_stream *stream, const char *node, struct text *why);
// The same, to one address of the node, with that patience from the beginning.
bool link_connect_at(struct section_stream *stream, const char *node, const char *address,
                     uint64_t patience_ms, struct text *why);
// The same, to the address that `first` is connected to.
bool link_connect_beside(struct section_stream *stream, const struct section_stream *first,
                         struct text *why);
bool link_accept(struct section_stream *stream, int socket, const char *peer, struct text *why);
// From now on the other end counts as gone after so long a silence.
void link_set_patience(const struct section_stream *stream, uint64_t ms);
// Of one that has failed: the network has ended it, or silence, rather than the other end.
bool link_was_broken(const struct section_stream *stream);
// Whether the node's service accepts a connection in that time.
bool link_can_reach(const char *node, uint64_t patience_ms, struct text *why);
// Of any stream. It says nothing to the other end, so that a child may go on with the connection.
void link_close(struct section_stream *stream);

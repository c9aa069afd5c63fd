// SPDX-License-Identifier: Apache-2.0
// The cluster's network for migrations and standbys, which keeps them off corosync's links. It is a
// record of the store, and each host has a copy, so that using it touches no volume.
//
// Hosts do not publish their addresses. A source asks over corosync's links, and connects again:
//
//   "route": the network, 0, padding  ─►      ◄─ "route": its address there, 0, its name, 0,
//   padding
//
// It asks again on the new connection, with 64 KiB each way. That shows a wrong host at the
// address, and a switch that drops large frames.
//
// What returns false has put one sentence into `why`.
#pragma once

#include <netinet/in.h>

#include "hypervisor/link/section.h"

struct json_object;

enum { NETWORK_TEXT_BYTES = INET6_ADDRSTRLEN + 4 };

// "10.0.1.0/24" or "fd00:1::/64"; empty for none.
struct network {
    char text[NETWORK_TEXT_BYTES];
};

// Ignores blanks around it, and the host's bits. "none" is none.
bool network_parse(const char *typed, struct network *network, struct text *why);
// Of a record of the kind network_records, which may be NULL.
bool network_of_record(struct json_object *value, struct network *network, struct text *why);

// In the store.
bool network_load(struct network *network, struct text *why);
bool network_store(const struct network *network, struct text *why);
// Brings this host's copy up to date. It stays as it is while the store is out of reach.
bool network_refresh(struct text *why);
// That copy.
struct network network_recall(void);

// This host's first address in it, as digits.
bool network_find_own(const struct network *network, char address[INET6_ADDRSTRLEN],
                      struct text *why);
// That of a node.
bool network_ask(const struct network *network, const char *node, char address[INET6_ADDRSTRLEN],
                 struct text *why);
// The other end, after `peer` has got "route". True: it has got a further section.
bool network_answer(struct section_stream *peer);
// Whether the service of that very node answers at the address.
bool network_probe(const struct network *network, const char *node, const char *address,
                   struct text *why);

// As link_connect, over the network if there is one. If that fails, `detour` gets the reason, and
// corosync's links are used: a VM may have to leave because the network is down.
bool network_connect(struct section_stream *stream, const char *node, bool *is_on_network,
                     struct text *detour, struct text *why);

// SPDX-License-Identifier: Apache-2.0
// The name by which other hosts know this one. That is its name in corosync's node list, which need
// not be its host name, and does not change with that.
#pragma once

#include <limits.h>
#include <stdbool.h>

// The host name if that means this node and no other, with or without a domain, and if corosync
// does not answer. Otherwise the node's name.
void node_name_own(char name[HOST_NAME_MAX + 1]);
// Whether this host has given that name, perhaps under another host name or an earlier release.
bool node_name_is_own(const char *name);
// Whether two names are equal up to their first dots. Addresses never are, unless they are equal.
bool node_name_is_similar(const char *one, const char *other);
// For an address in the form that getnameinfo(3) gives with NI_NUMERICHOST.
bool node_name_is_loopback(const char *address);

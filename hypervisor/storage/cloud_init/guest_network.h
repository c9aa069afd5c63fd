// SPDX-License-Identifier: Apache-2.0
// The addresses of a guest's first NIC, as cloud-init is told them. All lists are JSON arrays of
// strings. What returns false has put one sentence into `why`.
#pragma once

#include <stdbool.h>

struct json_object;
struct text;

// Appends the addresses in the value of an option, in their canonical form. They are separated by
// commas, semicolons or blanks. With `has_prefix` each has a prefix length or an IPv4 netmask after
// a slash.
bool guest_network_parse(const char *option, const char *value, bool has_prefix,
                         struct json_object *list, struct text *why);

struct guest_network {
    const char *mac;                                    // NULL: the VM has no NIC
    struct json_object *addresses, *gateways, *servers; // NULL is empty
};

// Whether there is anything to configure. Otherwise cloud-init uses DHCP.
bool guest_network_is_set(const struct guest_network *network);
bool guest_network_check(const struct guest_network *network, struct text *why);
// Network configuration version 1, which cloud-init renders for every distribution; the caller's.
struct json_object *guest_network_describe(const struct guest_network *network);

// SPDX-License-Identifier: Apache-2.0
// The settings of a NIC. They have the same names after --net, in vm.json and in device_add:
//
//   tap or bridge, vlan, model, mac, mtu, queues, link
//
// What returns false has put one sentence into `why`. `card->tap` points into the input.
#pragma once

#include "hypervisor/vm/hardware/card.h"

struct hardware;
struct json_object;

// "TAP[,MAC]" or "user", then or instead NAME=VALUE, separated by commas. `value` is cut apart.
// The MAC address stays zero if it is not given.
bool vm_nic_parse(struct card_options *card, char *value, struct text *why);
// The same for a network alone: a bridge and a VLAN, a tap device, or "user". `words` is scratch
// space, into which `card->tap` points.
enum { VM_NETWORK_BYTES = 100 };
bool vm_nic_parse_network(struct card_options *card, const char *value,
                          char words[VM_NETWORK_BYTES], struct text *why);
// Unknown members are ignored unless it `is_strict`.
bool vm_nic_read(struct card_options *card, struct json_object *object, bool is_strict,
                 struct text *why);
// Leaves out what has its default. The caller's.
struct json_object *vm_nic_describe(const struct card_options *card);
// Adds ", NAME=VALUE" for each setting besides its network and address that is not the default.
void vm_nic_add_settings(struct text *text, const struct card_options *card);
// Whether a VM of that hardware can have the NIC.
bool vm_nic_check_level(const struct card_options *card, const struct hardware *hardware,
                        struct text *why);
// A part of that: whether the VM's limit can be applied to the NIC.
bool vm_nic_check_limit(const struct card_options *card, const struct hardware *hardware,
                        struct text *why);
// `wish` is its tap device, its bridge, or what card_add_network says, with or without the VLAN.
bool vm_nic_is_on(const struct card_options *card, const char *wish);

// SPDX-License-Identifier: Apache-2.0
// How the supervisor hands a new NIC to the VM process: ORDER_NIC_QUEUE for each descriptor pair of
// its files, and then ORDER_PLUG with its MAC address.
#pragma once

#include "hypervisor/engine/channel/orders.h"
#include "hypervisor/vm/hardware/card.h"

// What has arrived for the next ORDER_PLUG. Zeroed: nothing.
struct nic_order {
    struct card_options card;
    struct card_files files;
};

// The files stay the caller's too. False: the VM process does not listen.
bool nic_order_send(int channel, unsigned slot, const struct card_options *card,
                    const struct card_files *files);
// Takes an ORDER_NIC_QUEUE and its files.
void nic_order_add_queue(struct nic_order *nic, const struct message *order,
                         const int files[MESSAGE_FILES_MAX]);

// SPDX-License-Identifier: Apache-2.0
// What a machine's keeper and its process say to each other, on a pair of sockets that keeps
// messages apart. The process is confined, and this is all that it is asked for.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/engine/engine.h"

// Beside those of enum order.
enum {
    ORDER_NIC_QUEUE = 128, // before the ORDER_PLUG of a card: nic_orders.h
    // machine_move.h. The mover's socket comes along, and dirty pages if it leaves, or its base if
    // a linked clone arrives.
    ORDER_MOVE,
    ORDER_COMPLETE, // the last of its memory has come
};

enum { MESSAGE_FILES_MAX = 2 };

// Never waits. False: nobody hears it.
bool message_send(int channel, const struct message *message);
bool message_send_files(int channel, const struct message *message, const int *files,
                        unsigned file_count);
// False: there is none, or nobody will say anything any more.
bool message_receive(int channel, struct message *message);
// The same with what comes along, the caller's; -1: nothing does.
bool message_receive_files(int channel, struct message *message, int files[MESSAGE_FILES_MAX]);

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/typed.h"

#include <errno.h>
#include <string.h>

#include "hypervisor/engine/native/devices/legacy/serial.h"
#include "hypervisor/link/terminal.h"

bool typed_read(struct typed *typed)
{
    int count = terminal_read(typed->bytes, sizeof(typed->bytes));
    typed->is_over = count == 0 || (count < 0 && count != -EINTR && count != -EAGAIN);
    typed->count = count > 0 ? (size_t)count : 0;
    return terminal_is_one() && memchr(typed->bytes, TERMINAL_LEAVE, typed->count) != NULL;
}

void typed_give(struct typed *typed, struct serial *serial)
{
    size_t room = serial_room(serial);
    size_t count = typed->count < room ? typed->count : room;
    serial_receive(serial, typed->bytes, count);
    typed->count -= count;
    memmove(typed->bytes, typed->bytes + count, typed->count);
}

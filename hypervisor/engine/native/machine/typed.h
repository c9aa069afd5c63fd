// SPDX-License-Identifier: Apache-2.0
// What is typed at the machine's console, until its serial port takes it.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct serial;

struct typed {
    uint8_t bytes[256];
    size_t count;
    bool is_over; // nobody types any more
};

// More may be read.
static inline bool typed_has_room(const struct typed *typed)
{
    return typed->count == 0 && !typed->is_over;
}

// When poll says so. True: the key that leaves the machine was among it.
bool typed_read(struct typed *typed);
void typed_give(struct typed *typed, struct serial *serial);

// SPDX-License-Identifier: Apache-2.0
// What a device is made of, in one function for both directions: it names each of its fields once,
// and they are written or read. So what is saved and what is loaded cannot come apart.
//
//   void serial_state(struct serial *serial, struct device_state *state)
//   {
//       device_state_u8(state, &serial->line_control);
//       ...
//   }
//
// Numbers are little-endian, without padding.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct device_state {
    uint8_t *bytes; // the caller's
    size_t capacity;
    size_t length; // written or read so far
    bool loads;    // from `bytes`; else to them
    bool is_cut;   // there were not enough bytes, or not enough room: what was loaded is no state
};

void device_state_flag(struct device_state *state, bool *value);
void device_state_u8(struct device_state *state, uint8_t *value);
void device_state_u16(struct device_state *state, uint16_t *value);
void device_state_u32(struct device_state *state, uint32_t *value);
void device_state_u64(struct device_state *state, uint64_t *value);
void device_state_bytes(struct device_state *state, uint8_t *values, size_t count);

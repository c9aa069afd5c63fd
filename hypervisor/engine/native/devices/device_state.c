// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/device_state.h"

#include <string.h>

static void pass_number(struct device_state *state, uint64_t *value, size_t size)
{
    uint8_t bytes[8];
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)(*value >> (8 * i));
    device_state_bytes(state, bytes, size);
    *value = 0;
    for (size_t i = 0; i < size; i++)
        *value |= (uint64_t)bytes[i] << (8 * i);
}

void device_state_flag(struct device_state *state, bool *value)
{
    uint8_t byte = *value;
    device_state_u8(state, &byte);
    *value = byte != 0;
}

void device_state_u8(struct device_state *state, uint8_t *value)
{
    device_state_bytes(state, value, 1);
}

void device_state_u16(struct device_state *state, uint16_t *value)
{
    uint64_t number = *value;
    pass_number(state, &number, sizeof(*value));
    *value = (uint16_t)number;
}

void device_state_u32(struct device_state *state, uint32_t *value)
{
    uint64_t number = *value;
    pass_number(state, &number, sizeof(*value));
    *value = (uint32_t)number;
}

void device_state_u64(struct device_state *state, uint64_t *value)
{
    pass_number(state, value, sizeof(*value));
}

void device_state_bytes(struct device_state *state, uint8_t *values, size_t count)
{
    if (state->is_cut || count > state->capacity - state->length) {
        state->is_cut = true;
        return;
    }
    if (state->loads)
        memcpy(values, state->bytes + state->length, count);
    else
        memcpy(state->bytes + state->length, values, count);
    state->length += count;
}

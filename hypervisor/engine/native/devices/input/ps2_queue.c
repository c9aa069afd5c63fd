// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/input/ps2_queue.h"

#include "hypervisor/engine/native/devices/device_state.h"

bool ps2_queue_add(struct ps2_queue *queue, const uint8_t *bytes, unsigned count)
{
    if (queue->count + count > PS2_QUEUE_BYTES)
        return false;
    for (unsigned i = 0; i < count; i++)
        queue->bytes[(uint8_t)(queue->first + queue->count++)] = bytes[i];
    return true;
}

void ps2_queue_add_byte(struct ps2_queue *queue, uint8_t byte)
{
    ps2_queue_add(queue, &byte, 1);
}

bool ps2_queue_take(struct ps2_queue *queue, uint8_t *byte)
{
    if (queue->count == 0)
        return false;
    queue->count--;
    *byte = queue->bytes[queue->first++];
    return true;
}

void ps2_queue_state(struct ps2_queue *queue, struct device_state *state)
{
    device_state_u8(state, &queue->count);
    for (unsigned i = 0; i < queue->count; i++)
        device_state_u8(state, &queue->bytes[(uint8_t)(queue->first + i)]);
}

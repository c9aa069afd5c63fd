// SPDX-License-Identifier: Apache-2.0
// Bytes that a PS/2 device has not sent yet.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct device_state;

enum { PS2_QUEUE_BYTES = 255, PS2_ACK = 0xfa, PS2_RESEND = 0xfe, PS2_TEST_PASSED = 0xaa };

// Zeroed: empty. Any values are valid.
struct ps2_queue {
    uint8_t bytes[UINT8_MAX + 1];
    uint8_t first, count;
};

// Adds all bytes, or none and returns false.
bool ps2_queue_add(struct ps2_queue *queue, const uint8_t *bytes, unsigned count);
void ps2_queue_add_byte(struct ps2_queue *queue, uint8_t byte);
// False if it is empty.
bool ps2_queue_take(struct ps2_queue *queue, uint8_t *byte);
void ps2_queue_state(struct ps2_queue *queue, struct device_state *state);

// SPDX-License-Identifier: Apache-2.0
// What the e1000's two directions share: descriptor rings, DMA, statistics and interrupts.
// `ring` is E1000_RX or E1000_TX.
#pragma once

#include "hypervisor/engine/native/devices/net/e1000.h"

enum { E1000_FCS_BYTES = 4, E1000_TAG_AT = 12, E1000_TAG_BYTES = 4, E1000_DONE = 1 };

static inline bool e1000_has(const struct e1000 *nic, unsigned index, uint32_t bits)
{
    return (nic->registers[index] & bits) != 0;
}

// Adds interrupt causes, and sets the pin.
void e1000_raise(struct e1000 *nic, uint32_t causes);
// Adds to a statistics register, which stops at its largest value.
void e1000_count(struct e1000 *nic, unsigned index);
// Counts a good frame, whose `length` is without the frame check sequence.
void e1000_count_frame(struct e1000 *nic, unsigned ring, const uint8_t *frame, size_t length);

// Where there is no memory, zeros are read and writes are lost.
void e1000_dma_read(const struct e1000 *nic, uint64_t address, void *bytes, size_t length);
void e1000_dma_write(const struct e1000 *nic, uint64_t address, const void *bytes, size_t length);

uint32_t e1000_ring_size(const struct e1000 *nic, unsigned ring);
// How many descriptors the device owns: none if it is no bus master or the ring is invalid.
uint32_t e1000_ring_owned(const struct e1000 *nic, unsigned ring);
// These need a ring in which the device owns descriptors. `position` counts from the head.
uint64_t e1000_ring_address(const struct e1000 *nic, unsigned ring, uint32_t position);
struct e1000_descriptor e1000_ring_read(const struct e1000 *nic, unsigned ring, uint32_t position);
// Writes the status byte of the descriptor at the head, which hands it back to the driver, unless
// `status` is 0. Advances the head.
void e1000_ring_complete(struct e1000 *nic, unsigned ring, uint8_t status);

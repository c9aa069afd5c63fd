// SPDX-License-Identifier: Apache-2.0
// An Intel 82540EM gigabit NIC, for guests without virtio drivers.
//
//   e1000.c            registers, interrupts, state     e1000_transmit.c   descriptors ─► frames
//   e1000_chips.c      its EEPROM and PHY               e1000_receive.c    frames ─► descriptors
//
// Nothing here takes time: the link is negotiated at once, and the interrupt delay registers hold
// their values but delay nothing. Received checksums are left to the driver, and the frame check
// sequence is stored as zeros. There is no flash, wake-up or flow control.
//
// Pure. All functions are called under the lock of the machine's devices.
#pragma once

#include <stddef.h>

#include "base/virtio/guest_memory.h"
#include "hypervisor/engine/native/devices/net/e1000_chips.h"
#include "hypervisor/engine/native/devices/net/e1000_registers.h"
#include "hypervisor/engine/native/devices/pci/pci.h"
#include "hypervisor/vm/hardware/card.h"

enum {
    E1000_ADDRESSES = 16,
    E1000_FRAME_BYTES_MAX = 16384,
    E1000_PACKET_BYTES_MAX = (1 << 20) + 255, // the most that a TSO context can describe
};

struct e1000_wires {
    // Room for a frame of E1000_FRAME_BYTES_MAX. NULL: the host is busy, and will call
    // e1000_transmit when it has room.
    uint8_t *(*reserve)(void *context);
    void (*send)(void *context, size_t length);
    // Asks for a call of e1000_transmit, and for the frame that e1000_receive has left.
    void (*wake)(void *context);
    void *context;
};

// A transmit descriptor of any kind, or a receive descriptor. The host is little-endian.
struct e1000_descriptor {
    uint64_t address;
    uint32_t lower, upper;
};

struct e1000 {
    struct pci *bus;
    struct pci_device pci;
    const struct guest_memory *memory;
    struct e1000_wires wires;
    struct e1000_eeprom eeprom;
    struct e1000_phy phy;
    bool is_link_down;
    bool owes_link_change; // the driver has restarted the link, and has not yet unmasked LSC
    bool is_frame_waiting; // for receive descriptors
    uint32_t io_address;
    uint32_t registers[E1000_REGISTERS];
    struct e1000_descriptor contexts[2]; // for checksums alone, and for segmentation
    uint32_t segments_sent;              // of the packet at the head of the transmit ring
    uint8_t packet[E1000_PACKET_BYTES_MAX];
};

// Puts a zeroed `nic` into the slot. `memory` outlasts it, and writes are marked in its log.
void e1000_init(struct e1000 *nic, const uint8_t mac[CARD_MAC_BYTES], struct pci *bus,
                unsigned slot, const struct guest_memory *memory, const struct e1000_wires *wires);
void e1000_deinit(struct e1000 *nic);
// Sends a bounded number of frames, and calls `wake` if more are left.
void e1000_transmit(struct e1000 *nic);
// True: the frame was delivered or dropped. False: it has to wait for descriptors.
bool e1000_receive(struct e1000 *nic, const uint8_t *frame, size_t length);
void e1000_set_link(struct e1000 *nic, bool is_up);
// False if the driver has no address in that entry of the receive filter.
bool e1000_get_address(const struct e1000 *nic, unsigned index, uint8_t mac[CARD_MAC_BYTES]);
// The link is not part of the state, but of the VM's description.
void e1000_state(struct e1000 *nic, struct device_state *state);

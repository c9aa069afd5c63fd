// SPDX-License-Identifier: Apache-2.0
// A standard VGA, PCI 1234:1111. It only keeps registers and memory: hypervisor/link/screen draws
// the picture in another process, so the device has no timer and an unwatched screen costs nothing.
//
//   ports 0x3b0 to 0x3df ─┬─ vga.c          0xa0000 to 0xbffff ─ vga_window.c ─┬─ video memory
//   ports 0x1ce, 0x1cf ───┤                 BAR 0, mapped by KVM ──────────────┘
//   BAR 2 ────────────────┘
//
// The caller holds the lock of the devices.
#pragma once

#include "hypervisor/engine/native/devices/pci/pci.h"
#include "hypervisor/link/screen/vga_registers.h"

enum {
    VGA_PORT = 0x3b0,
    VGA_PORTS = 0x30,
    VGA_VBE_PORT = 0x1ce,
    VGA_VBE_PORTS = 4, // the data port is 16 bits wide, at 0x1cf or 0x1d0
    VGA_WINDOW_ADDRESS = 0xa0000,
    VGA_WINDOW_BYTES = 0x20000,
    VGA_PAGE_BYTES = 4096,
    VGA_WRITTEN_WORDS = VGA_MEMORY_BYTES / VGA_PAGE_BYTES / 64,
};

struct vga_wires {
    // The guest may have moved BAR 0. `address` 0: it is not decoded.
    void (*place)(void *context, uint64_t address);
    void *context;
};

struct vga {
    struct pci_device pci;
    struct vga_wires wires;
    uint8_t *memory; // VGA_MEMORY_BYTES, the caller's
    // A bit for each page that the device has written. The caller clears them.
    uint64_t written[VGA_WRITTEN_WORDS];

    struct vga_registers registers;
    uint8_t latches[VGA_PLANES];
    uint8_t misc, feature;
    uint8_t sequencer_index, graphics_index, crtc_index;
    uint16_t vbe_index;
    bool expects_attribute; // the next write to port 0x3c0 is data, not an index
    bool is_in_retrace;
    // The DAC passes a color as three bytes.
    uint8_t dac_read_index, dac_write_index, dac_step, dac_color[3];
    bool dac_reads;
};

// Adds it to the bus. It does not call `wires` yet.
void vga_init(struct vga *vga, struct pci *pci, uint8_t *memory, const struct vga_wires *wires);
// All but video memory, which migrates with the guest's RAM.
void vga_state(struct vga *vga, struct device_state *state);

uint8_t vga_port_read(void *vga, uint16_t port);
void vga_port_write(void *vga, uint16_t port, uint8_t value);
void vga_vbe_port_read(void *vga, uint32_t offset, uint8_t *bytes, unsigned size);
void vga_vbe_port_write(void *vga, uint32_t offset, const uint8_t *bytes, unsigned size);

// vga_window.c
void vga_window_read(void *vga, uint32_t offset, uint8_t *bytes, unsigned size);
void vga_window_write(void *vga, uint32_t offset, const uint8_t *bytes, unsigned size);
void vga_mark_written(struct vga *vga, struct vga_range range);

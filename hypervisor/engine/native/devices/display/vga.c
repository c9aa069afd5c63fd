// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/display/vga.h"

#include <linux/pci_regs.h>
#include <string.h>

#include "hypervisor/engine/native/devices/device_state.h"

enum port {
    PORT_ATTRIBUTE = 0x3c0,
    PORT_ATTRIBUTE_READ,
    PORT_MISC_WRITE, // reads as input status 0
    PORT_SEQUENCER_INDEX = 0x3c4,
    PORT_SEQUENCER,
    PORT_PIXEL_MASK,
    PORT_DAC_READ_INDEX, // reads as the DAC's state
    PORT_DAC_WRITE_INDEX,
    PORT_DAC,
    PORT_FEATURE_READ,
    PORT_MISC_READ = 0x3cc,
    PORT_GRAPHICS_INDEX = 0x3ce,
    PORT_GRAPHICS,
    PORT_CRTC_INDEX = 0x3d4, // these three are 0x20 lower in monochrome modes
    PORT_CRTC,
    PORT_STATUS = 0x3da,
    PORT_NONE = 0,
};

enum {
    MISC_IS_COLOR = 0x01,
    ATTRIBUTE_NUMBER = 0x1f,
    CRTC_PROTECTS = 0x80,        // in VGA_CRTC_RETRACE_END: registers 0 to 7 are read-only,
    OVERFLOW_UNPROTECTED = 0x10, // except for this bit
    STATUS_RETRACE = 0x09,
    VBE_ID_FIRST = 0xb0c0,
    VBE_ID_LAST = 0xb0c5,
    BAR_MEMORY = 0,
    BAR_REGISTERS = 2,
    BAR_REGISTERS_BYTES = 0x1000,
    BAR_PORTS_AT = 0x400, // ports 0x3c0 to 0x3df
    BAR_PORTS = 0x20,
    BAR_VBE_AT = 0x500,
};

// --- IBM's registers -----------------------------------------------------------------------------

static enum port decode(const struct vga *vga, uint16_t offset)
{
    enum { MONOCHROME = 0x3b0, COLOR = 0x3d0 };
    unsigned port = VGA_PORT + offset, group = port & ~0xfu;
    bool is_color = (vga->misc & MISC_IS_COLOR) != 0;
    if (group == (is_color ? MONOCHROME : COLOR))
        return PORT_NONE;
    return group == MONOCHROME ? port + COLOR - MONOCHROME : port;
}

static uint8_t get(const uint8_t *registers, unsigned count, unsigned index)
{
    return index < count ? registers[index] : 0;
}

static void set(uint8_t *registers, unsigned count, unsigned index, uint8_t value)
{
    if (index < count)
        registers[index] = value;
}

static uint8_t read_dac(struct vga *vga)
{
    uint8_t value = vga->registers.palette[vga->dac_read_index][vga->dac_step];
    vga->dac_step = (vga->dac_step + 1) % sizeof(vga->dac_color);
    vga->dac_read_index += vga->dac_step == 0;
    return value;
}

static void write_dac(struct vga *vga, uint8_t value)
{
    bool is_wide = (vga->registers.vbe[VGA_VBE_ENABLE] & VGA_VBE_WIDE_DAC) != 0;
    vga->dac_color[vga->dac_step] = is_wide ? value : value & 0x3f;
    vga->dac_step = (vga->dac_step + 1) % sizeof(vga->dac_color);
    if (vga->dac_step == 0)
        memcpy(vga->registers.palette[vga->dac_write_index++], vga->dac_color,
               sizeof(vga->dac_color));
}

// Guests spin until a retrace begins or ends, so each read sees the other phase.
static uint8_t read_status(struct vga *vga)
{
    vga->expects_attribute = false;
    vga->is_in_retrace = !vga->is_in_retrace;
    return vga->is_in_retrace ? STATUS_RETRACE : 0;
}

static void write_attribute(struct vga *vga, uint8_t value)
{
    struct vga_registers *registers = &vga->registers;
    if (vga->expects_attribute)
        set(registers->attribute, VGA_ATTRIBUTE_COUNT,
            registers->attribute_index & ATTRIBUTE_NUMBER, value);
    else
        registers->attribute_index = value & (ATTRIBUTE_NUMBER | VGA_ATTRIBUTE_SHOWS);
    vga->expects_attribute = !vga->expects_attribute;
}

static void write_crtc(struct vga *vga, uint8_t value)
{
    uint8_t *crtc = vga->registers.crtc, index = vga->crtc_index;
    if (index > VGA_CRTC_OVERFLOW || (crtc[VGA_CRTC_RETRACE_END] & CRTC_PROTECTS) == 0)
        set(crtc, VGA_CRTC_COUNT, index, value);
    else if (index == VGA_CRTC_OVERFLOW)
        crtc[index] = (crtc[index] & ~OVERFLOW_UNPROTECTED) | (value & OVERFLOW_UNPROTECTED);
}

uint8_t vga_port_read(void *context, uint16_t port)
{
    struct vga *vga = context;
    const struct vga_registers *registers = &vga->registers;
    switch (decode(vga, port)) {
    case PORT_ATTRIBUTE:
        return registers->attribute_index;
    case PORT_ATTRIBUTE_READ:
        return get(registers->attribute, VGA_ATTRIBUTE_COUNT,
                   registers->attribute_index & ATTRIBUTE_NUMBER);
    case PORT_MISC_WRITE:
        return 0;
    case PORT_SEQUENCER_INDEX:
        return vga->sequencer_index;
    case PORT_SEQUENCER:
        return get(registers->sequencer, VGA_SEQUENCER_COUNT, vga->sequencer_index);
    case PORT_PIXEL_MASK:
        return registers->pixel_mask;
    case PORT_DAC_READ_INDEX:
        return vga->dac_reads ? 3 : 0;
    case PORT_DAC_WRITE_INDEX:
        return vga->dac_write_index;
    case PORT_DAC:
        return read_dac(vga);
    case PORT_FEATURE_READ:
        return vga->feature;
    case PORT_MISC_READ:
        return vga->misc;
    case PORT_GRAPHICS_INDEX:
        return vga->graphics_index;
    case PORT_GRAPHICS:
        return get(registers->graphics, VGA_GRAPHICS_COUNT, vga->graphics_index);
    case PORT_CRTC_INDEX:
        return vga->crtc_index;
    case PORT_CRTC:
        return get(registers->crtc, VGA_CRTC_COUNT, vga->crtc_index);
    case PORT_STATUS:
        return read_status(vga);
    default:
        return 0xff;
    }
}

static void select_color(struct vga *vga, bool reads, uint8_t index)
{
    *(reads ? &vga->dac_read_index : &vga->dac_write_index) = index;
    vga->dac_reads = reads;
    vga->dac_step = 0;
}

void vga_port_write(void *context, uint16_t port, uint8_t value)
{
    struct vga *vga = context;
    struct vga_registers *registers = &vga->registers;
    switch (decode(vga, port)) {
    case PORT_ATTRIBUTE:
        write_attribute(vga, value);
        break;
    case PORT_MISC_WRITE:
        vga->misc = value;
        break;
    case PORT_SEQUENCER_INDEX:
        vga->sequencer_index = value & 0x07;
        break;
    case PORT_SEQUENCER:
        set(registers->sequencer, VGA_SEQUENCER_COUNT, vga->sequencer_index, value);
        break;
    case PORT_PIXEL_MASK:
        registers->pixel_mask = value;
        break;
    case PORT_DAC_READ_INDEX:
        select_color(vga, true, value);
        break;
    case PORT_DAC_WRITE_INDEX:
        select_color(vga, false, value);
        break;
    case PORT_DAC:
        write_dac(vga, value);
        break;
    case PORT_GRAPHICS_INDEX:
        vga->graphics_index = value & 0x0f;
        break;
    case PORT_GRAPHICS:
        set(registers->graphics, VGA_GRAPHICS_COUNT, vga->graphics_index, value);
        break;
    case PORT_CRTC_INDEX:
        vga->crtc_index = value;
        break;
    case PORT_CRTC:
        write_crtc(vga, value);
        break;
    case PORT_STATUS:
        vga->feature = value;
        break;
    default:
        break;
    }
}

// --- VBE registers -------------------------------------------------------------------------------

static uint16_t virtual_height(const struct vga_registers *registers)
{
    uint32_t stride = vga_vbe_stride(registers), lines = stride > 0 ? VGA_MEMORY_BYTES / stride : 0;
    return lines < UINT16_MAX ? (uint16_t)lines : UINT16_MAX;
}

static uint16_t read_vbe(const struct vga *vga, unsigned index)
{
    static const uint16_t limits[VGA_VBE_COUNT] = {
        [VGA_VBE_WIDTH] = VGA_WIDTH_MAX, [VGA_VBE_HEIGHT] = VGA_HEIGHT_MAX, [VGA_VBE_DEPTH] = 32};
    const uint16_t *vbe = vga->registers.vbe;
    if (index >= VGA_VBE_COUNT)
        return 0;
    if (index == VGA_VBE_MEMORY)
        return VGA_MEMORY_BYTES >> 16;
    if (index == VGA_VBE_VIRTUAL_HEIGHT)
        return virtual_height(&vga->registers);
    bool reads_limit = (vbe[VGA_VBE_ENABLE] & VGA_VBE_READS_LIMITS) != 0 && limits[index] != 0;
    return reads_limit ? limits[index] : vbe[index];
}

static void begin_vbe_mode(struct vga *vga)
{
    uint16_t *vbe = vga->registers.vbe;
    vbe[VGA_VBE_VIRTUAL_WIDTH] = vbe[VGA_VBE_WIDTH];
    vbe[VGA_VBE_X] = vbe[VGA_VBE_Y] = 0;
    if ((vbe[VGA_VBE_ENABLE] & VGA_VBE_KEEPS_MEMORY) != 0)
        return;
    struct vga_range shown = vga_shown_range(&vga->registers);
    memset(vga->memory + shown.first, 0, shown.bytes);
    vga_mark_written(vga, shown);
}

static void write_vbe(struct vga *vga, unsigned index, uint16_t value)
{
    bool was_vbe = vga_is_vbe(&vga->registers);
    if (index >= VGA_VBE_MEMORY || (index == VGA_VBE_BANK && value >= VGA_MEMORY_BYTES >> 16) ||
        (index == VGA_VBE_ID && (value < VBE_ID_FIRST || value > VBE_ID_LAST)))
        return;
    vga->registers.vbe[index] = value;
    if (!was_vbe && vga_is_vbe(&vga->registers))
        begin_vbe_mode(vga);
}

static uint16_t word_of(const uint8_t *bytes, unsigned size)
{
    return size > 1 ? (uint16_t)(bytes[0] | bytes[1] << 8) : bytes[0];
}

void vga_vbe_port_read(void *context, uint32_t offset, uint8_t *bytes, unsigned size)
{
    const struct vga *vga = context;
    uint32_t value = offset == 0 ? vga->vbe_index : read_vbe(vga, vga->vbe_index);
    for (unsigned i = 0; i < size; i++, value >>= 8)
        bytes[i] = (uint8_t)value;
}

void vga_vbe_port_write(void *context, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    struct vga *vga = context;
    if (offset == 0)
        vga->vbe_index = word_of(bytes, size);
    else
        write_vbe(vga, vga->vbe_index, word_of(bytes, size));
}

// --- PCI -----------------------------------------------------------------------------------------

static bool is_port(uint32_t offset)
{
    return offset >= BAR_PORTS_AT && offset < BAR_PORTS_AT + BAR_PORTS;
}

static uint16_t port_at(uint32_t offset)
{
    return (uint16_t)(offset - BAR_PORTS_AT + PORT_ATTRIBUTE - VGA_PORT);
}

// The monitor's EDID would be at offset 0. Without one, drivers offer every mode that fits.
static void read_bar(void *context, uint32_t offset, uint8_t *bytes, unsigned size)
{
    for (unsigned i = 0; i < size; i++, offset++) {
        if (offset >= BAR_VBE_AT)
            bytes[i] = (uint8_t)(read_vbe(context, (offset - BAR_VBE_AT) / 2) >> 8 * (offset % 2));
        else
            bytes[i] = is_port(offset) ? vga_port_read(context, port_at(offset)) : 0;
    }
}

static void write_bar(void *context, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    for (unsigned i = 0; i < size; i++, offset++) {
        if (is_port(offset))
            vga_port_write(context, port_at(offset), bytes[i]);
        else if (offset >= BAR_VBE_AT && offset % 2 == 0)
            write_vbe(context, (offset - BAR_VBE_AT) / 2, word_of(bytes + i, size - i));
    }
}

static void on_configured(void *context)
{
    const struct vga *vga = context;
    vga->wires.place(vga->wires.context, pci_bar_address(&vga->pci, BAR_MEMORY));
}

void vga_init(struct vga *vga, struct pci *pci, uint8_t *memory, const struct vga_wires *wires)
{
    // Linux's driver matches the subsystem too. Revision 2 would promise byte-order registers.
    static const struct pci_identity identity = {0x1234, 0x1111, 0x1af4, 0x1100, 0x030000, 1};
    *vga = (struct vga){.pci = {.context = vga, .configured = on_configured},
                        .wires = *wires,
                        .memory = memory,
                        .registers = {.vbe = {[VGA_VBE_ID] = VBE_ID_LAST}, .pixel_mask = 0xff},
                        .misc = MISC_IS_COLOR};
    pci_add_optional(pci, &vga->pci, &identity, PCI_FUNCTION_DISPLAY);
    pci_add_bar(pci, &vga->pci, BAR_MEMORY,
                &(struct pci_bar){.bytes = VGA_MEMORY_BYTES, .is_prefetchable = true});
    pci_add_bar(
        pci, &vga->pci, BAR_REGISTERS,
        &(struct pci_bar){.bytes = BAR_REGISTERS_BYTES, .read = read_bar, .write = write_bar});
    // Firmware and kernels take the VGA that decodes ports as the primary one.
    vga->pci.writable[PCI_COMMAND] |= PCI_COMMAND_IO;
    vga->pci.config[PCI_COMMAND] |= PCI_COMMAND_IO;
}

void vga_state(struct vga *vga, struct device_state *state)
{
    struct vga_registers *registers = &vga->registers;
    pci_device_state(&vga->pci, state);
    for (unsigned i = 0; i < VGA_VBE_COUNT; i++)
        device_state_u16(state, &registers->vbe[i]);
    device_state_bytes(state, registers->sequencer, sizeof(registers->sequencer));
    device_state_bytes(state, registers->graphics, sizeof(registers->graphics));
    device_state_bytes(state, registers->attribute, sizeof(registers->attribute));
    device_state_bytes(state, registers->crtc, sizeof(registers->crtc));
    device_state_u8(state, &registers->attribute_index);
    device_state_u8(state, &registers->pixel_mask);
    device_state_bytes(state, (uint8_t *)registers->palette, sizeof(registers->palette));
    device_state_bytes(state, vga->latches, sizeof(vga->latches));
    device_state_u8(state, &vga->misc);
    device_state_u8(state, &vga->feature);
    device_state_u8(state, &vga->sequencer_index);
    device_state_u8(state, &vga->graphics_index);
    device_state_u8(state, &vga->crtc_index);
    device_state_u16(state, &vga->vbe_index);
    device_state_flag(state, &vga->expects_attribute);
    device_state_flag(state, &vga->is_in_retrace);
    device_state_u8(state, &vga->dac_read_index);
    device_state_u8(state, &vga->dac_write_index);
    device_state_u8(state, &vga->dac_step);
    device_state_bytes(state, vga->dac_color, sizeof(vga->dac_color));
    device_state_flag(state, &vga->dac_reads);
    vga->dac_step %= sizeof(vga->dac_color);
}

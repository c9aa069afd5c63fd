// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/boot/acpi_devices.h"

#include "base/text.h"
#include "hypervisor/engine/native/boot/acpi_pc.h"
#include "hypervisor/engine/native/boot/aml.h"
#include "hypervisor/engine/native/devices/input/i8042.h"
#include "hypervisor/engine/native/devices/legacy/pc_power.h"
#include "hypervisor/engine/native/devices/legacy/pvpanic.h"
#include "hypervisor/engine/native/devices/nvram/tpm_crb.h"
#include "hypervisor/engine/native/devices/pci/pci.h"

// What the kernel is told of a device (ACPI 6.4, 5.6.6).
enum { LOOK_AGAIN = 0, LET_GO = 3, PRESSED = 0x80, CHANGED = 0x80 };

static void describe_device(struct aml *aml, const char *name, const char *id, uint16_t port,
                            uint8_t port_count, uint8_t interrupt)
{
    size_t device = aml_begin_device(aml, name);
    aml_name_id(aml, "_HID", id);
    aml_name_number(aml, "_UID", 0);
    size_t resources = aml_begin_resources(aml);
    aml_add_ports(aml, port, port_count);
    aml_add_interrupt(aml, interrupt);
    aml_end_resources(aml, resources);
    aml_end(aml, device);
}

// The mouse shares the keyboard's ports.
static void describe_keyboard_and_mouse(struct aml *aml)
{
    size_t device = aml_begin_device(aml, "KBD0");
    aml_name_id(aml, "_HID", "PNP0303");
    size_t resources = aml_begin_resources(aml);
    aml_add_ports(aml, I8042_DATA_PORT, 1);
    aml_add_ports(aml, I8042_COMMAND_PORT, 1);
    aml_add_interrupt(aml, I8042_KEYBOARD_INTERRUPT);
    aml_end_resources(aml, resources);
    aml_end(aml, device);

    device = aml_begin_device(aml, "MOU0");
    aml_name_id(aml, "_HID", "PNP0F13");
    resources = aml_begin_resources(aml);
    aml_add_interrupt(aml, I8042_MOUSE_INTERRUPT);
    aml_end_resources(aml, resources);
    aml_end(aml, device);
}

// So that nobody else takes its place.
static void describe_ecam(struct aml *aml)
{
    size_t device = aml_begin_device(aml, "ECAM");
    aml_name_id(aml, "_HID", "PNP0C02");
    aml_name_number(aml, "_UID", 0);
    size_t resources = aml_begin_resources(aml);
    aml_add_memory(aml, PCI_ECAM_ADDRESS, PCI_ECAM_BYTES);
    aml_end_resources(aml, resources);
    aml_end(aml, device);
}

// SeaBIOS and OVMF begin at 2 GiB, or 3 GiB if the memory reaches as far.
static uint32_t window_of(const struct acpi_machine *machine)
{
    const uint32_t low = 0x80000000, high = 0xc0000000;
    if (!machine->is_pc)
        return PCI_WINDOW_ADDRESS;
    return machine->low_memory_bytes <= low ? low : high;
}

static void name_slot(struct text *name, unsigned slot)
{
    text_add(name, "S%02u_", slot);
}

// Whose devices come and go (hypervisor/engine/native/devices/pci/pci_slots.h). Its number is the
// slot's for the user, too: Debian calls a network card after it, ens24.
static void describe_slots(struct aml *aml)
{
    aml_name_ports(aml, "SLTS", ACPI_PORT_SLOTS, sizeof(uint32_t));
    for (unsigned i = PCI_SLOT_FIRST; i < PCI_DEVICES_MAX; i++) {
        TEXT(name, 8);
        name_slot(&name, i);
        size_t device = aml_begin_device(aml, name.bytes);
        aml_name_number(aml, "_ADR", i << 16);
        aml_name_number(aml, "_SUN", i);
        size_t eject = aml_begin_method(aml, "_EJ0", 1);
        aml_write(aml, "_SB_.PCI0.SLTS", 1u << i);
        aml_end(aml, eject);
        aml_end(aml, device);
    }
}

// What is done when their interrupt comes.
static void handle_slots(struct aml *aml)
{
    aml_read(aml, "_SB_.PCI0.SLTS");
    aml_notify(aml, "_SB_.PCI0", LOOK_AGAIN);
    for (unsigned i = PCI_SLOT_FIRST; i < PCI_DEVICES_MAX; i++) {
        TEXT(path, 24);
        text_add(&path, "_SB_.PCI0.");
        name_slot(&path, i);
        size_t condition = aml_begin_if(aml, 1u << i);
        aml_notify(aml, path.bytes, LET_GO);
        aml_end(aml, condition);
    }
}

static void describe_panic(struct aml *aml)
{
    size_t device = aml_begin_device(aml, "PEVT");
    aml_name_text(aml, "_HID", "QEMU0001");
    size_t resources = aml_begin_resources(aml);
    aml_add_ports(aml, PVPANIC_PORT, PVPANIC_PORTS);
    aml_end_resources(aml, resources);
    aml_end(aml, device);
}

static void describe_isa_devices(struct aml *aml, const struct acpi_machine *machine)
{
    describe_device(aml, "COM1", "PNP0501", 0x3f8, 8, 4);
    describe_device(aml, "RTC0", "PNP0B00", 0x70, 2, 8);
    if (machine->hardware.display != HARDWARE_DISPLAY_NONE)
        describe_keyboard_and_mouse(aml);
}

static void describe_isa(struct aml *aml, const struct acpi_machine *machine)
{
    size_t bridge = acpi_pc_begin_isa(aml);
    describe_isa_devices(aml, machine);
    describe_panic(aml);
    aml_end(aml, bridge);
}

// For I/O BARs, and for the fixed ports and memory of a VGA.
static void add_legacy_windows(struct aml *aml)
{
    enum { VGA_ADDRESS = 0xa0000, VGA_BYTES = 0x20000 };
    aml_add_port_window(aml, 0, PCI_PORT_ADDRESS - 1);
    aml_add_port_window(aml, PCI_IO_MIN, UINT16_MAX);
    aml_add_window(aml, VGA_ADDRESS, VGA_BYTES);
}

static void describe_pci(struct aml *aml, const struct acpi_machine *machine)
{
    const uint32_t end = PCI_WINDOW_ADDRESS + PCI_WINDOW_BYTES, window = window_of(machine);
    size_t device = aml_begin_device(aml, "PCI0");
    aml_name_id(aml, "_HID", machine->is_pc ? "PNP0A03" : "PNP0A08");
    aml_name_id(aml, "_CID", "PNP0A03");
    aml_name_number(aml, "_UID", 0);
    size_t resources = aml_begin_resources(aml);
    aml_add_first_bus(aml);
    aml_add_ports(aml, PCI_PORT_ADDRESS, PCI_PORTS);
    aml_add_window(aml, window, end - window);
    if (hardware_has_level(&machine->hardware, 2))
        add_legacy_windows(aml);
    aml_end_resources(aml, resources);
    if (hardware_has_level(&machine->hardware, 2))
        acpi_pc_describe_routes(aml, machine);
    if (acpi_has_sci(machine))
        describe_isa(aml, machine);
    describe_slots(aml);
    aml_end(aml, device);
    if (!machine->is_pc)
        describe_ecam(aml);
}

// A device whose interrupt has a method of its own (ACPI 6.4, 5.6.9), which follows.
static size_t begin_event(struct aml *aml, const char *name, uint32_t number, uint32_t interrupt)
{
    size_t device = aml_begin_device(aml, name);
    aml_name_text(aml, "_HID", "ACPI0013");
    aml_name_number(aml, "_UID", number);
    size_t resources = aml_begin_resources(aml);
    aml_add_event(aml, interrupt);
    aml_end_resources(aml, resources);
    return device;
}

static void describe_events(struct aml *aml)
{
    size_t button = aml_begin_device(aml, "PWRB");
    aml_name_id(aml, "_HID", "PNP0C0C");
    aml_end(aml, button);

    size_t device = begin_event(aml, "GED0", 0, ACPI_BUTTON_INTERRUPT);
    size_t event = aml_begin_method(aml, "_EVT", 1);
    aml_notify(aml, "_SB_.PWRB", PRESSED);
    aml_end(aml, event);
    aml_end(aml, device);

    device = begin_event(aml, "GED1", 1, ACPI_SLOTS_INTERRUPT);
    event = aml_begin_method(aml, "_EVT", 1);
    handle_slots(aml);
    aml_end(aml, event);
    aml_end(aml, device);
}

// Returns where the number's address goes. The _HID of level 1 is not of a form that ACPI allows;
// drivers match the _CID.
static size_t describe_generation(struct aml *aml, const struct acpi_machine *machine)
{
    size_t device = aml_begin_device(aml, "VGEN");
    aml_name_text(aml, "_HID", hardware_has_level(&machine->hardware, 2) ? "LUNV0001" : "VMGENCTR");
    aml_name_text(aml, "_CID", "VM_Gen_Counter");
    aml_name_text(aml, "_DDN", "VM_Gen_Counter");
    size_t address = aml_name_address(aml, "ADDR");
    aml_name_ports(aml, "NEXT", ACPI_PORT_GENERATION, ACPI_GENERATION_BYTES);
    aml_end(aml, device);
    return address;
}

// The guest fetches the next one itself: it alone knows where firmware has put the tables.
static void handle_generation(struct aml *aml)
{
    aml_read(aml, "_SB_.VGEN.NEXT");
    aml_write_memory(aml, "_SB_.VGEN.ADDR", ACPI_GENERATION_BYTES);
    aml_notify(aml, "_SB_.VGEN", CHANGED);
}

static void describe_generation_event(struct aml *aml)
{
    size_t device = begin_event(aml, "GED2", 2, ACPI_GENERATION_INTERRUPT);
    size_t event = aml_begin_method(aml, "_EVT", 1);
    handle_generation(aml);
    aml_end(aml, event);
    aml_end(aml, device);
}

// The events are edge-triggered, so the guest clears one before it runs the method, and does not
// lose another that comes meanwhile.
static void describe_general_events(struct aml *aml)
{
    _Static_assert(PC_POWER_GPE_SLOTS == 1 && PC_POWER_GPE_GENERATION == 2, "the methods' names");
    size_t scope = aml_begin_scope(aml, "_GPE");
    size_t event = aml_begin_method(aml, "_E01", 0);
    handle_slots(aml);
    aml_end(aml, event);
    event = aml_begin_method(aml, "_E02", 0);
    handle_generation(aml);
    aml_end(aml, event);
    aml_end(aml, scope);
}

static size_t describe_with_sci(struct aml *aml, const struct acpi_machine *machine)
{
    acpi_pc_describe_root(aml, machine);
    size_t scope = aml_begin_scope(aml, "_SB_");
    acpi_pc_describe_links(aml);
    describe_pci(aml, machine);
    size_t address = describe_generation(aml, machine);
    aml_end(aml, scope);
    describe_general_events(aml);
    return address;
}

static size_t describe_with_ged(struct aml *aml, const struct acpi_machine *machine)
{
    size_t scope = aml_begin_scope(aml, "_SB_");
    describe_isa_devices(aml, machine);
    describe_pci(aml, machine);
    describe_events(aml);
    describe_panic(aml);
    size_t address = describe_generation(aml, machine);
    describe_generation_event(aml);
    aml_end(aml, scope);
    return address;
}

static void describe_tpm(struct aml *aml)
{
    size_t scope = aml_begin_scope(aml, "_SB_");
    size_t device = aml_begin_device(aml, "TPM0");
    aml_name_text(aml, "_HID", "MSFT0101");
    size_t resources = aml_begin_resources(aml);
    aml_add_memory(aml, TPM_CRB_ADDRESS, TPM_CRB_BYTES);
    aml_end_resources(aml, resources);
    aml_end(aml, device);
    aml_end(aml, scope);
}

size_t acpi_describe_devices(struct aml *aml, const struct acpi_machine *machine)
{
    static const uint8_t off[] = {ACPI_SLEEP_OFF, ACPI_SLEEP_OFF, 0, 0};
    aml_name_package(aml, "_S5_", off, sizeof(off));
    if (machine->hardware.has_tpm)
        describe_tpm(aml);
    return acpi_has_sci(machine) ? describe_with_sci(aml, machine)
                                 : describe_with_ged(aml, machine);
}

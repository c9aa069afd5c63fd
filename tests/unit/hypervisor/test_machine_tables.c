// SPDX-License-Identifier: Apache-2.0
// What lunvm's machines say of themselves: the ACPI tables, and all that firmware asks for. No KVM.
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "hypervisor/engine/native/boot/firmware.h"
#include "hypervisor/engine/native/devices/legacy/rtc.h"
#include "hypervisor/engine/native/devices/port_bus.h"
#include "hypervisor/engine/native/devices/power.h"

static uint32_t le32_at(const uint8_t *bytes)
{
    return (uint32_t)bytes[0] | (uint32_t)bytes[1] << 8 | (uint32_t)bytes[2] << 16 |
           (uint32_t)bytes[3] << 24;
}

// --- the tables, wherever they stand -------------------------------------------------------------

struct tables {
    const uint8_t *bytes;
    uint32_t address;
};

// Signature, length, and bytes that add up to nothing.
static const uint8_t *check_table(struct tables tables, uint32_t address, const char *signature)
{
    const uint8_t *table = tables.bytes + (address - tables.address);
    uint8_t sum = 0;
    assert_memory_equal(table, signature, 4);
    for (uint32_t i = 0; i < le32_at(table + 4); i++)
        sum = (uint8_t)(sum + table[i]);
    assert_int_equal(sum, 0);
    return table;
}

// As a kernel goes through them. Returns the FADT.
static const uint8_t *check_tables(struct tables tables)
{
    uint8_t sum = 0;
    assert_memory_equal(tables.bytes, "RSD PTR ", 8);
    for (unsigned i = 0; i < 36; i++)
        sum = (uint8_t)(sum + tables.bytes[i]);
    assert_int_equal(sum, 0);
    const uint8_t *xsdt = check_table(tables, le32_at(tables.bytes + 24), "XSDT");
    const uint8_t *fadt = check_table(tables, le32_at(xsdt + 36), "FACP");
    const uint8_t *madt = check_table(tables, le32_at(xsdt + 44), "APIC");
    check_table(tables, le32_at(fadt + 40), "DSDT");
    assert_int_equal(le32_at(fadt + 40), le32_at(fadt + 140));
    assert_int_equal(le32_at(madt + 4), 44 + 64 * 8 + 12);
    return fadt;
}

static void tables_lead_to_each_other(void **state)
{
    enum { HARDWARE_REDUCED = 1 << 20 };
    struct acpi_tables tables;
    (void)state;
    acpi_build(&tables, &(struct acpi_machine){.hardware = {.generation = "the only one"},
                                               .vcpu_count = 64});
    acpi_place(&tables, ACPI_ADDRESS);
    const uint8_t *fadt = check_tables((struct tables){tables.bytes, ACPI_ADDRESS});
    assert_true(le32_at(fadt + 112) & HARDWARE_REDUCED);
    const uint8_t *xsdt = tables.bytes + (le32_at(tables.bytes + 24) - ACPI_ADDRESS);
    check_table((struct tables){tables.bytes, ACPI_ADDRESS}, le32_at(xsdt + 52), "MCFG");
    // Name (ADDR, Package (2) {lower half, higher half})
    const uint8_t *address = memmem(tables.bytes, tables.length, "ADDR", 4);
    assert_non_null(address);
    assert_string_equal((const char *)tables.bytes + (le32_at(address + 10) - ACPI_ADDRESS),
                        "the only one");
}

static void apic_ids_have_a_field_for_the_socket(void **state)
{
    static const uint8_t ids[] = {0, 1, 2, 4, 5, 6};
    struct acpi_tables tables;
    (void)state;
    acpi_build(&tables,
               &(struct acpi_machine){.vcpu_count = 6, .hardware = {.level = 2, .sockets = 2}});
    const uint8_t *madt = memmem(tables.bytes, tables.length, "APIC", 4);
    assert_non_null(madt);
    for (size_t i = 0; i < sizeof(ids); i++)
        assert_int_equal(madt[44 + 8 * i + 3], ids[i]);
}

// --- firmware ------------------------------------------------------------------------------------

enum { MEMORY_BYTES = 512 << 20, PLACE = 0xf5000 };

struct board {
    struct port_bus ports;
    struct power power;
    struct rtc rtc;
    struct guest_ram ram;
    struct pci pci;
    struct firmware firmware;
    int wish;
};

static void on_wish(void *context, enum power_wish wish)
{
    *(int *)context = (int)wish;
}

static int64_t no_time(void)
{
    return 0;
}

static void board_init(struct board *board)
{
    *board = (struct board){.power = {on_wish, &board->wish}, .wish = -1};
    port_bus_init(&board->ports);
    rtc_init(&board->rtc, no_time);
    assert_int_equal(guest_ram_init(&board->ram, MEMORY_BYTES, 0, GUEST_PAGES_SMALL), 0);
    pci_init(&board->pci);
    firmware_init(&board->firmware, &board->ports, &board->power, &board->pci);
    firmware_tell(&board->firmware, &board->ram, &(struct hardware){0}, 64, &board->rtc);
}

static void board_deinit(struct board *board)
{
    guest_ram_deinit(&board->ram);
    port_bus_deinit(&board->ports);
}

static void ask(struct board *board, uint16_t number, uint8_t *bytes, uint32_t length)
{
    const uint8_t wish[] = {(uint8_t)number, (uint8_t)(number >> 8)};
    port_bus_write(&board->ports, FW_CFG_PORT, wish, sizeof(wish));
    for (uint32_t i = 0; i < length; i++)
        port_bus_read(&board->ports, FW_CFG_PORT + 1, &bytes[i], 1);
}

// Returns the file's length.
static uint32_t ask_file(struct board *board, const char *name, uint8_t *bytes, uint32_t capacity)
{
    enum { ROW = 64 };
    uint8_t directory[4 + FW_CFG_ITEMS_MAX * ROW];
    ask(board, FW_CFG_DIRECTORY, directory, sizeof(directory));
    for (uint8_t i = 0; i < directory[3]; i++) {
        const uint8_t *row = directory + 4 + i * ROW;
        uint32_t length = (uint32_t)row[2] << 8 | row[3];
        if (strcmp((const char *)row + 8, name) != 0)
            continue;
        assert_true(length <= capacity);
        ask(board, row[5], bytes, length);
        return length;
    }
    fail_msg("there is no file %s", name);
    return 0;
}

// The root pointer and the rest are two files, which stand one behind the other here.
static uint32_t place_of(const char *file)
{
    if (strcmp(file, "etc/acpi/rsdp") == 0)
        return 0;
    assert_string_equal(file, "etc/acpi/tables");
    return ACPI_ROOT_BYTES;
}

// What SeaBIOS does with one step for the tables that it has put to PLACE.
static void take_step(const struct firmware_step *step, uint8_t *tables, uint32_t length)
{
    uint8_t sum = 0;
    switch (le32_get(step->command)) {
    case 1:
        place_of(step->place.file);
        return;
    case 2: {
        uint8_t *pointer = tables + place_of(step->link.file) + le32_get(step->link.at);
        uint32_t address = le32_at(pointer) + PLACE + place_of(step->link.target);
        assert_true(pointer + step->link.size <= tables + length);
        memcpy(pointer, &address, sizeof(address));
        return;
    }
    default:
        assert_int_equal(le32_get(step->command), 3);
        tables += place_of(step->sum.file);
        for (uint32_t i = 0; i < le32_get(step->sum.length); i++)
            sum = (uint8_t)(sum + tables[le32_get(step->sum.first) + i]);
        tables[le32_get(step->sum.at)] = (uint8_t)(tables[le32_get(step->sum.at)] - sum);
    }
}

static void firmware_puts_the_tables_together(void **state)
{
    static struct board board;
    static uint8_t tables[ACPI_BYTES_MAX];
    static struct firmware_step steps[FIRMWARE_STEPS_MAX];
    uint8_t signature[6];
    (void)state;
    board_init(&board);
    ask(&board, FW_CFG_SIGNATURE, signature, sizeof(signature));
    assert_memory_equal(signature, "QEMU\0\0", 6); // zeros behind the end
    assert_int_equal(ask_file(&board, "etc/acpi/rsdp", tables, sizeof(tables)), ACPI_ROOT_BYTES);
    uint32_t length =
        ACPI_ROOT_BYTES + ask_file(&board, "etc/acpi/tables", tables + ACPI_ROOT_BYTES,
                                   sizeof(tables) - ACPI_ROOT_BYTES);
    uint32_t step_bytes = ask_file(&board, "etc/table-loader", (uint8_t *)steps, sizeof(steps));
    assert_int_equal(step_bytes % 128, 0);
    for (uint32_t i = 0; i < step_bytes / 128; i++)
        take_step(&steps[i], tables, length);
    const uint8_t *fadt = check_tables((struct tables){tables, PLACE});
    assert_memory_equal(tables + (le32_at(fadt + 36) - PLACE), "FACS", 4);
    assert_int_equal(le32_at(fadt + 76), ACPI_PORT_PC + PC_POWER_CLOCK);
    board_deinit(&board);
}

static void firmware_finds_memory_and_processors(void **state)
{
    static struct board board;
    uint8_t memory[64], vcpus[2];
    (void)state;
    board_init(&board);
    assert_int_equal(ask_file(&board, "etc/e820", memory, sizeof(memory)), 2 * 20);
    assert_int_equal(le32_at(memory + 8), MEMORY_BYTES);
    ask(&board, FW_CFG_VCPUS, vcpus, sizeof(vcpus));
    assert_int_equal(vcpus[0], 64);
    assert_int_equal(board.rtc.bytes[0x34] | board.rtc.bytes[0x35] << 8,
                     (MEMORY_BYTES - (16 << 20)) >> 16);
    assert_int_equal(board.rtc.bytes[0x5f], 63);
    board_deinit(&board);
}

// How OVMF finds the clock that it waits with.
static void firmware_finds_the_bridges_of_a_pc(void **state)
{
    enum { POWER = (1 << 3 | 3) << 8, HEADERS = 1 << 11 | 0x0c, BASE = 0x40 };
    static struct board board;
    uint32_t found[4];
    const uint32_t addresses[] = {0, POWER, HEADERS, POWER | BASE};
    (void)state;
    board_init(&board);
    for (unsigned i = 0; i < 4; i++) {
        for (uint16_t k = 0; k < 4; k++)
            pci_port_write(&board.pci, k, (uint8_t)((addresses[i] | 1u << 31) >> (8 * k)));
        found[i] = 0;
        for (uint16_t k = 0; k < 4; k++)
            found[i] |= (uint32_t)pci_port_read(&board.pci, (uint16_t)(4 + k)) << (8 * k);
    }
    assert_int_equal(found[0], 0x12378086);
    assert_int_equal(found[1], 0x71138086);
    assert_int_equal(found[2] >> 16 & 0xff, 0x80); // there are more functions
    assert_int_equal(found[3], ACPI_PORT_PC | 1);

    // Its reset register lies within the bus's first port.
    const uint8_t address[] = {0, 6, 0, 0x80};
    port_bus_add(&board.ports, &(struct port_device){PCI_PORT_ADDRESS, PCI_PORTS, &board.pci,
                                                     pci_port_read, pci_port_write});
    port_bus_write(&board.ports, PCI_PORT_ADDRESS, address, sizeof(address));
    assert_int_equal(board.wish, -1);
    port_bus_write(&board.ports, PCI_PORT_ADDRESS + 1, &address[1], 1);
    assert_int_equal(board.wish, POWER_RESET);
    board_deinit(&board);
}

// --- a PC's power registers ----------------------------------------------------------------------

static uint64_t time_ns;

static uint64_t now_ns(void)
{
    return time_ns;
}

static uint32_t read_clock(struct pc_power *device)
{
    uint32_t ticks = pc_power_read(device, PC_POWER_CLOCK);
    time_ns += 1000000; // between the bytes
    for (uint16_t i = 1; i < 4; i++)
        ticks |= (uint32_t)pc_power_read(device, (uint16_t)(PC_POWER_CLOCK + i)) << (8 * i);
    return ticks;
}

static void clock_of_a_pc_goes_on(void **state)
{
    int wish = -1;
    const struct power power = {on_wish, &wish};
    struct pc_power device, other;
    uint8_t bytes[32];
    struct device_state saved = {.bytes = bytes, .capacity = sizeof(bytes)};
    (void)state;
    time_ns = 5000000000;
    pc_power_init(&device, &power, now_ns);
    assert_int_equal(read_clock(&device), 0);
    time_ns = 7000000000;
    assert_int_equal(read_clock(&device), 2 * PC_POWER_HZ);
    time_ns = 7000000000;
    pc_power_state(&device, &saved);
    time_ns = 100000000000; // on another host, much later
    pc_power_init(&other, &power, now_ns);
    struct device_state loaded = {.bytes = bytes, .capacity = saved.length, .loads = true};
    pc_power_state(&other, &loaded);
    assert_false(loaded.is_cut);
    assert_int_equal(read_clock(&other), 2 * PC_POWER_HZ);
}

static void control_of_a_pc_switches_off(void **state)
{
    int wish = -1;
    const struct power power = {on_wish, &wish};
    struct pc_power device;
    (void)state;
    pc_power_init(&device, &power, now_ns);
    assert_int_equal(pc_power_read(&device, PC_POWER_CONTROL) & 1, 1); // there is but ACPI
    pc_power_write(&device, PC_POWER_CONTROL + 1, ACPI_SLEEP_OFF << 2);
    assert_int_equal(wish, -1);
    pc_power_write(&device, PC_POWER_CONTROL + 1, ACPI_SLEEP_OFF << 2 | 1 << 5);
    assert_int_equal(wish, POWER_OFF);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tables_lead_to_each_other),
        cmocka_unit_test(apic_ids_have_a_field_for_the_socket),
        cmocka_unit_test(firmware_puts_the_tables_together),
        cmocka_unit_test(firmware_finds_memory_and_processors),
        cmocka_unit_test(firmware_finds_the_bridges_of_a_pc),
        cmocka_unit_test(clock_of_a_pc_goes_on),
        cmocka_unit_test(control_of_a_pc_switches_off),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

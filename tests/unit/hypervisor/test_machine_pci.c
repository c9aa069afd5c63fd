// SPDX-License-Identifier: Apache-2.0
// The PCI bus of lunvm's machines, and the watchdog on it, without KVM.
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "hypervisor/engine/native/devices/pci/pci.h"
#include "hypervisor/engine/native/devices/pci/watchdog.h"

// --- the PCI bus ---------------------------------------------------------------------------------

struct card {
    uint32_t offset;
    uint8_t value;
    unsigned configured;
};

static void on_card_read(void *context, uint32_t offset, uint8_t *bytes, unsigned size)
{
    ((struct card *)context)->offset = offset;
    memset(bytes, ((struct card *)context)->value, size);
}

static void on_card_write(void *context, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    (void)size;
    ((struct card *)context)->offset = offset;
    ((struct card *)context)->value = bytes[0];
}

static void on_configured(void *context)
{
    ((struct card *)context)->configured++;
}

static uint32_t config_read(struct pci *pci, uint32_t address)
{
    uint32_t value = 0;
    for (uint16_t i = 0; i < 4; i++)
        pci_port_write(pci, i, (uint8_t)((address | 1u << 31) >> (8 * i)));
    for (uint16_t i = 0; i < 4; i++)
        value |= (uint32_t)pci_port_read(pci, (uint16_t)(4 + i)) << (8 * i);
    return value;
}

// As a guest's kernel does it: identity, size of the memory, another place for it.
static void card_is_found_and_moved(void **state)
{
    enum { CARD = 1 << 11, ECAM_CARD = 1 << 15, BAR = 0x10, BYTES = 0x4000 };
    const struct pci_identity identity = {0x1af4, 0x1042, 0x1af4, 0x1040, 0x010000, 1};
    struct card card = {0};
    struct pci_device device = {.memory_bytes = BYTES,
                                .context = &card,
                                .read = on_card_read,
                                .write = on_card_write,
                                .configured = on_configured};
    struct pci pci;
    uint8_t bytes[4] = {0xff, 0xff, 0xff, 0xff};
    (void)state;
    pci_init(&pci);
    pci_add(&pci, &device, &identity);
    assert_int_equal(config_read(&pci, 0) & 0xffff, 0x1b36);
    assert_int_equal(config_read(&pci, CARD), 0x10421af4);
    assert_int_equal(config_read(&pci, CARD << 1), 0xffffffff);

    uint64_t place = pci_memory_address(&device);
    assert_true(pci_write(&pci, place + 5, (const uint8_t *)"x", 1));
    assert_int_equal(card.offset, 5);
    assert_true(pci_read(&pci, place + BYTES - 1, bytes, 1));
    assert_int_equal(bytes[0], 'x');
    assert_false(pci_read(&pci, place + BYTES - 1, bytes, 2));

    memset(bytes, 0xff, sizeof(bytes));
    assert_true(pci_write(&pci, PCI_ECAM_ADDRESS + ECAM_CARD + BAR, bytes, 4));
    assert_int_equal(config_read(&pci, CARD + BAR), ~(uint32_t)(BYTES - 1));
    assert_int_equal(card.configured, 1);
    const uint8_t other[] = {0, 0, 0x10, 0xf8};
    assert_true(pci_write(&pci, PCI_ECAM_ADDRESS + ECAM_CARD + BAR, other, 4));
    assert_int_equal(pci_memory_address(&device), 0xf8100000);
    assert_false(pci_read(&pci, place, bytes, 1));
}

// --- the watchdog --------------------------------------------------------------------------------

struct kennel {
    uint64_t wait_ns;
    unsigned bites;
};

static void on_wait(void *context, uint64_t ns)
{
    ((struct kennel *)context)->wait_ns = ns;
}

static void on_bite(void *context)
{
    ((struct kennel *)context)->bites++;
}

// As Linux's driver does it: two words, then the change.
static void watchdog_change(struct pci *pci, uint64_t registers, uint32_t offset, uint32_t value)
{
    const uint32_t words[][2] = {{12, 0x80}, {12, 0x86}, {offset, value}};
    for (unsigned i = 0; i < 3; i++) {
        const uint8_t bytes[] = {(uint8_t)words[i][1], (uint8_t)(words[i][1] >> 8),
                                 (uint8_t)(words[i][1] >> 16), 0};
        assert_true(pci_write(pci, registers + words[i][0], bytes, i < 2 ? 2 : 4));
    }
}

static void watchdog_bites_who_is_silent(void **state)
{
    enum { PLACE = 1 << 15, LOCK = 0x68, RELOAD = 12, SPEAK = 0x100, SECOND = 1000000000 };
    const uint8_t on = 2, off = 0;
    struct kennel kennel = {0};
    const struct watchdog_wires wires = {on_wait, on_bite, &kennel};
    struct watchdog watchdog;
    struct pci pci;
    (void)state;
    pci_init(&pci);
    watchdog_init(&watchdog, &pci, &wires);
    uint64_t registers = pci_memory_address(&watchdog.pci);
    watchdog_change(&pci, registers, 0, 4 << 9); // four seconds in two stages
    watchdog_change(&pci, registers, 4, 4 << 9);
    assert_int_equal(kennel.wait_ns, 0);
    assert_true(pci_write(&pci, PCI_ECAM_ADDRESS + PLACE + LOCK, &on, 1));
    assert_in_range(kennel.wait_ns, 2 * (uint64_t)SECOND, 2.1 * SECOND);
    watchdog_expire(&watchdog);
    assert_int_equal(watchdog.stage, 2);
    watchdog_change(&pci, registers, RELOAD, SPEAK);
    assert_int_equal(watchdog.stage, 1);
    assert_true(pci_write(&pci, registers + RELOAD, (const uint8_t *)"\0\1", 2)); // without words
    watchdog_expire(&watchdog);
    assert_int_equal(kennel.bites, 0);
    watchdog_expire(&watchdog);
    assert_int_equal(kennel.bites, 1);

    assert_true(pci_write(&pci, PCI_ECAM_ADDRESS + PLACE + LOCK, &on, 1));
    assert_true(pci_write(&pci, PCI_ECAM_ADDRESS + PLACE + LOCK, &off, 1));
    assert_int_equal(kennel.wait_ns, 0);
    watchdog_expire(&watchdog); // too late
    assert_int_equal(kennel.bites, 1);

    uint8_t bytes[32];
    struct device_state saved = {.bytes = bytes, .capacity = sizeof(bytes)};
    struct device_state loaded = {.bytes = bytes, .capacity = sizeof(bytes), .loads = true};
    assert_true(pci_write(&pci, PCI_ECAM_ADDRESS + PLACE + LOCK, &on, 1));
    watchdog_expire(&watchdog);
    watchdog_state(&watchdog, &saved);
    pci_init(&pci);
    watchdog_init(&watchdog, &pci, &wires);
    kennel.wait_ns = 0;
    watchdog_state(&watchdog, &loaded);
    assert_int_equal(watchdog.stage, 2);
    assert_in_range(kennel.wait_ns, 2 * (uint64_t)SECOND, 2.1 * SECOND);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(card_is_found_and_moved),
        cmocka_unit_test(watchdog_bites_who_is_silent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

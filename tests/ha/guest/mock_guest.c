// SPDX-License-Identifier: Apache-2.0
// What ledger_rom.c does, as a guest of the KVM mock (tests/web/mock_kvm), for hosts without KVM.
// It is a coroutine that hands each port and register access to lunvm's real devices. All that must
// outlast a migration is in the guest's memory; on the other side it repeats the current entry.
#include <linux/pci_regs.h>
#include <linux/virtio_blk.h>
#include <linux/virtio_config.h>
#include <linux/virtio_pci.h>
#include <linux/virtio_ring.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <ucontext.h>
#include <unistd.h>

#include "hypervisor/engine/native/devices/acpi_ports.h"
#include "tests/ha/guest/ledger.h"
#include "tests/web/mock_kvm/guest.h"

enum { SERIAL = 0x3f8, SERIAL_STATUS = 0x3fd, PANIC_PORT = 0x505, BUTTON = ACPI_PORT_PC + 1 };
enum { CONFIG_ADDRESS = 0xcf8, CONFIG_DATA = 0xcfc, SLOTS = 32 };
enum { DISK_ID = 0x10421af4, WATCHDOG_ID = 0x25ab8086 };
enum { QUEUE_SIZE = 4, PAUSE_IDLES = 500 / GUEST_IDLE_MS, STACK_BYTES = 1 << 18 };
#define DISK_WINDOW     0xf0000000U
#define WATCHDOG_WINDOW 0xf0400000U

struct memory {
    struct vring_desc descriptors[QUEUE_SIZE];
    struct {
        uint16_t flags, index, ring[QUEUE_SIZE + 2];
    } available;
    struct {
        uint16_t flags, index;
        struct vring_used_elem ring[QUEUE_SIZE + 1];
    } used;
    struct virtio_blk_outhdr header;
    union {
        struct ledger_entry entry;
        uint8_t bytes[LEDGER_SECTOR_BYTES];
    } sector;
    uint8_t status;
    bool hangs;
    uint64_t notify, region;
    struct ledger_entry next; // its number is 0 until the boot is complete
};
_Static_assert(sizeof(struct memory) <= GUEST_PAGE_BYTES, "only one page is migrated");

#define ADDRESS_OF(member) (GUEST_PAGE_ADDRESS + offsetof(struct memory, member))
#define COMMON(member)     (common + offsetof(struct virtio_pci_common_cfg, member))

static ucontext_t host_context, guest_context;
static struct kvm_run *run;
static struct memory *memory;
static bool is_idle;

static void yield(bool idles)
{
    is_idle = idles;
    if (swapcontext(&guest_context, &host_context) != 0)
        abort();
}

static uint32_t port_access(uint8_t direction, uint16_t port, uint8_t size, uint32_t value)
{
    uint8_t *data = (uint8_t *)run + GUEST_PORT_DATA_OFFSET;
    run->exit_reason = KVM_EXIT_IO;
    run->io = (typeof(run->io)){direction, size, port, 1, GUEST_PORT_DATA_OFFSET};
    memcpy(data, &value, size);
    yield(false);
    memcpy(&value, data, size);
    return value;
}

static uint8_t port_read(uint16_t port)
{
    return (uint8_t)port_access(KVM_EXIT_IO_IN, port, 1, 0);
}

static void port_write(uint16_t port, uint8_t value)
{
    port_access(KVM_EXIT_IO_OUT, port, 1, value);
}

static void register_write(uint64_t address, uint32_t size, uint32_t value)
{
    run->exit_reason = KVM_EXIT_MMIO;
    run->mmio = (typeof(run->mmio)){address, .len = size, .is_write = true};
    memcpy(run->mmio.data, &value, size);
    yield(false);
}

static uint32_t config_read(unsigned slot, unsigned offset)
{
    port_access(KVM_EXIT_IO_OUT, CONFIG_ADDRESS, 4, 1U << 31 | slot << 11 | offset);
    return port_access(KVM_EXIT_IO_IN, CONFIG_DATA, 4, 0);
}

static void config_write(unsigned slot, unsigned offset, uint32_t value)
{
    port_access(KVM_EXIT_IO_OUT, CONFIG_ADDRESS, 4, 1U << 31 | slot << 11 | offset);
    port_access(KVM_EXIT_IO_OUT, CONFIG_DATA, 4, value);
}

static void say(const char *text)
{
    for (; *text != '\0'; text++)
        port_write(SERIAL, (uint8_t)*text);
}

_Noreturn static void hang(const char *last_words)
{
    say(last_words);
    memory->hangs = true;
    for (;;)
        yield(true);
}

// Returns the device's slot.
static unsigned map_device(uint32_t id, uint32_t window)
{
    unsigned slot = 0;
    while (config_read(slot, PCI_VENDOR_ID) != id)
        if (++slot == SLOTS)
            hang("error: a device is missing\n");
    config_write(slot, PCI_BASE_ADDRESS_0, window);
    config_write(slot, PCI_COMMAND, PCI_COMMAND_MEMORY | PCI_COMMAND_MASTER);
    return slot;
}

static uint64_t find_registers(unsigned slot, uint8_t type)
{
    for (unsigned at = config_read(slot, PCI_CAPABILITY_LIST) & UINT8_MAX; at != 0;) {
        uint32_t head = config_read(slot, at);
        if ((head & UINT8_MAX) == PCI_CAP_ID_VNDR && head >> 24 == type)
            return DISK_WINDOW + config_read(slot, at + VIRTIO_PCI_CAP_OFFSET);
        at = head >> 8 & UINT8_MAX;
    }
    hang("error: the disk lacks a capability\n");
}

static void start_disk(void)
{
    const uint8_t found = VIRTIO_CONFIG_S_ACKNOWLEDGE | VIRTIO_CONFIG_S_DRIVER;
    const uint8_t agreed = found | VIRTIO_CONFIG_S_FEATURES_OK;
    unsigned slot = map_device(DISK_ID, DISK_WINDOW);
    uint64_t common = find_registers(slot, VIRTIO_PCI_CAP_COMMON_CFG);
    memory->notify = find_registers(slot, VIRTIO_PCI_CAP_NOTIFY_CFG);
    register_write(COMMON(device_status), 1, 0);
    register_write(COMMON(device_status), 1, found);
    register_write(COMMON(guest_feature_select), 4, 0);
    register_write(COMMON(guest_feature), 4, 1U << VIRTIO_BLK_F_FLUSH);
    register_write(COMMON(guest_feature_select), 4, VIRTIO_F_VERSION_1 / 32);
    register_write(COMMON(guest_feature), 4, 1U << VIRTIO_F_VERSION_1 % 32);
    register_write(COMMON(device_status), 1, agreed);
    register_write(COMMON(queue_select), 2, 0);
    register_write(COMMON(queue_size), 2, QUEUE_SIZE);
    register_write(COMMON(queue_desc_lo), 4, ADDRESS_OF(descriptors));
    register_write(COMMON(queue_avail_lo), 4, ADDRESS_OF(available));
    register_write(COMMON(queue_used_lo), 4, ADDRESS_OF(used));
    register_write(COMMON(queue_enable), 2, 1);
    register_write(COMMON(device_status), 1, agreed | VIRTIO_CONFIG_S_DRIVER_OK);
}

// There are no interrupts, and a request usually ends long before an idle period would.
static void complete_request(void)
{
    enum { QUICK_TRIES = 20, QUICK_US = 500 };
    register_write(memory->notify, 2, 0);
    for (unsigned tries = 0;
         __atomic_load_n(&memory->used.index, __ATOMIC_ACQUIRE) != memory->available.index; tries++)
        if (tries < QUICK_TRIES)
            usleep(QUICK_US);
        else
            yield(true);
    if (memory->status != VIRTIO_BLK_S_OK)
        hang("error: a request has failed\n");
}

static void request(uint32_t type, uint64_t position)
{
    memory->header = (struct virtio_blk_outhdr){.type = type, .sector = position};
    memory->status = VIRTIO_BLK_S_UNSUPP;
    memory->descriptors[0] =
        (struct vring_desc){ADDRESS_OF(header), sizeof(memory->header), VRING_DESC_F_NEXT,
                            type == VIRTIO_BLK_T_FLUSH ? 2 : 1};
    memory->descriptors[1] = (struct vring_desc){
        ADDRESS_OF(sector), sizeof(memory->sector),
        VRING_DESC_F_NEXT | (type == VIRTIO_BLK_T_IN ? VRING_DESC_F_WRITE : 0), 2};
    memory->descriptors[2] = (struct vring_desc){ADDRESS_OF(status), 1, VRING_DESC_F_WRITE, 0};
    __atomic_add_fetch(&memory->available.index, 1, __ATOMIC_SEQ_CST);
    complete_request();
}

// Of `limit` sectors, `stride` apart, a prefix is in use.
static uint64_t count_used(uint64_t first, uint64_t stride, uint64_t limit)
{
    uint64_t used = 0;
    while (used < limit) {
        uint64_t middle = (used + limit) / 2;
        request(VIRTIO_BLK_T_IN, first + middle * stride);
        if (memory->sector.entry.boot != 0)
            used = middle + 1;
        else
            limit = middle;
    }
    return used;
}

static void boot(void)
{
    uint32_t name;
    if (getrandom(&name, sizeof(name), 0) != sizeof(name))
        abort();
    *memory = (struct memory){.next.boot = name | 1};
    say("started\n");
    start_disk();
    memory->region = count_used(0, LEDGER_REGION_SECTORS, LEDGER_REGIONS);
    if (memory->region > 0)
        memory->next.earlier =
            count_used((memory->region - 1) * LEDGER_REGION_SECTORS, 1, LEDGER_REGION_SECTORS);
    memory->next.number = 1;
}

static void write_entry(void)
{
    struct ledger_entry entry = memory->next;
    char line[80];
    entry.sum = entry.boot + entry.number + entry.earlier + LEDGER_SALT;
    memory->sector.entry = entry;
    request(VIRTIO_BLK_T_OUT, memory->region * LEDGER_REGION_SECTORS + entry.number - 1);
    request(VIRTIO_BLK_T_FLUSH, 0);
    (void)snprintf(line, sizeof(line), "acked %lu %lu %lu\n", memory->region, entry.boot,
                   entry.number);
    say(line);
}

// The Intel 6300ESB, with both stages as short as they can be.
static void start_watchdog(void)
{
    enum { RELOAD = 12, KEY_1 = 0x80, KEY_2 = 0x86, LOCK = 0x68, ON = 2 };
    unsigned slot = map_device(WATCHDOG_ID, WATCHDOG_WINDOW);
    for (unsigned stage = 0; stage < 2; stage++) {
        register_write(WATCHDOG_WINDOW + RELOAD, 4, KEY_1);
        register_write(WATCHDOG_WINDOW + RELOAD, 4, KEY_2);
        register_write(WATCHDOG_WINDOW + 4 * stage, 4, 1);
    }
    config_write(slot, LOCK, ON);
}

static void obey(void)
{
    uint8_t key = (port_read(SERIAL_STATUS) & 1) != 0 ? port_read(SERIAL) : 0;
    if (key == 'o' || port_read(BUTTON) == 1)
        port_write(ACPI_PORT_SLEEP, 1 << 5 | ACPI_SLEEP_OFF << 2);
    else if (key == 'p')
        port_write(PANIC_PORT, 1);
    else if (key == 'w')
        start_watchdog();
    else
        return;
    hang("");
}

static void guest_main(void)
{
    if (memory->hangs)
        hang("");
    if (memory->next.number == 0)
        boot();
    complete_request(); // the one that a migration has interrupted
    for (; memory->next.number <= LEDGER_REGION_SECTORS; memory->next.number++) {
        write_entry();
        for (unsigned i = 0; i < PAUSE_IDLES; i++)
            yield(true);
        obey();
    }
    hang("error: the region is full\n");
}

bool guest_step(struct guest *guest, struct kvm_run *vcpu)
{
    static uint8_t stack[STACK_BYTES];
    run = vcpu;
    if (guest->boot_step++ == 0) {
        memory = guest->page;
        if (!guest->has_booted)
            *memory = (struct memory){0};
        if (getcontext(&guest_context) != 0)
            abort();
        guest_context.uc_stack = (stack_t){.ss_sp = stack, .ss_size = sizeof(stack)};
        makecontext(&guest_context, guest_main, 0);
    }
    if (swapcontext(&host_context, &guest_context) != 0)
        abort();
    return !is_idle;
}

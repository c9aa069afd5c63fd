// SPDX-License-Identifier: Apache-2.0
// A hostile driver at a virtio NIC with two queue pairs and a control queue, and a hostile passt.
// The script is the features that the driver refuses, the guest's memory with the rings, and steps.
// Beside "no crash", the number of active pairs must stay valid, and a reset must succeed.
#include <linux/virtio_config.h>
#include <linux/virtio_net.h>
#include <linux/virtio_pci.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/devices/interrupts.h"
#include "hypervisor/engine/native/devices/net/nic.h"
#include "tests/fuzz/fuzz.h"

enum { PAIRS = 2, CONTROL = 2 * PAIRS, QUEUES, RING_SIZE = 2, NOTIFY_AT = 0x3000, STEPS_MAX = 24 };
enum action { KICK, REGISTER, MEMORY, RESTART, STREAM, LINK, ANNOUNCE, MIGRATE, ACTIONS };

struct memory {
    struct queue {
        struct vring_desc descriptors[RING_SIZE];
        uint16_t available[8], used[16];
    } queues[QUEUES];
    uint8_t data[64];
};

struct step {
    uint16_t action, place;
    uint32_t value;
};

static const char *const marks[] = {
    "a frame sent",
    "a frame received",
    "two pairs",
    "another address",
    "an announcement acknowledged",
    NULL,
};
enum mark { SENT, RECEIVED, TWO_PAIRS, ADDRESS, ACKNOWLEDGED };

struct world {
    struct guest_ram ram;
    struct pci bus;
    struct interrupts interrupts;
    struct nic *nic;
    struct virtio_pci *pci;
    struct memory *memory;
    int host;
    uint64_t reached;
};

static void put(struct world *world, uint32_t offset, uint32_t value, unsigned size)
{
    world->pci->pci.write(world->pci, offset, (const uint8_t *)&value, size);
}

static void start(struct world *world, uint32_t refused)
{
    const uint32_t agreed = VIRTIO_CONFIG_S_DRIVER | VIRTIO_CONFIG_S_FEATURES_OK;
    uint64_t features = world->pci->offered & ~(uint64_t)refused;
    put(world, VIRTIO_PCI_COMMON_STATUS, 0, 1);
    for (uint32_t i = 0; i < 2; i++) {
        put(world, VIRTIO_PCI_COMMON_GFSELECT, i, 4);
        put(world, VIRTIO_PCI_COMMON_GF, (uint32_t)(features >> (32 * i)), 4);
    }
    put(world, VIRTIO_PCI_COMMON_STATUS, agreed, 1);
    for (uint32_t i = 0, at = 0; i < QUEUES; i++, at += sizeof(struct queue)) {
        put(world, VIRTIO_PCI_COMMON_Q_SELECT, i, 2);
        put(world, VIRTIO_PCI_COMMON_Q_SIZE, RING_SIZE, 2);
        put(world, VIRTIO_PCI_COMMON_Q_DESCLO, at, 4);
        put(world, VIRTIO_PCI_COMMON_Q_AVAILLO, at + offsetof(struct queue, available), 4);
        put(world, VIRTIO_PCI_COMMON_Q_USEDLO, at + offsetof(struct queue, used), 4);
        put(world, VIRTIO_PCI_COMMON_Q_ENABLE, 1, 2);
    }
    put(world, VIRTIO_PCI_COMMON_STATUS, agreed | VIRTIO_CONFIG_S_DRIVER_OK, 1);
}

// Damages the end of the state: the queues, and what the control queue has set.
static void migrate(struct world *world, const struct step *step)
{
    static uint8_t bytes[2048];
    struct device_state saved = {bytes, sizeof(bytes), 0, false, false};
    virtio_pci_rest(world->pci);
    nic_state(world->nic, &saved);
    CHECK(!saved.is_cut);
    bytes[saved.length - 1 - step->place % 160] ^= (uint8_t)step->value;
    nic_state(world->nic, &(struct device_state){bytes, saved.length, 0, true, false});
    virtio_pci_wake(world->pci);
}

static void take_step(struct world *world, const struct step *step)
{
    switch (step->action % ACTIONS) {
    case KICK:
        put(world, NOTIFY_AT + 4 * (step->place % QUEUES), 0, 2);
        break;
    case REGISTER:
        put(world, step->place % 0x4000u, step->value, 1u << step->place / 0x4000 % 3);
        break;
    case MEMORY:
        memcpy((uint8_t *)world->memory + step->place % sizeof(struct memory), &step->value, 4);
        break;
    case RESTART:
        start(world, step->value);
        break;
    case STREAM:
        CHECK(write(world->host, &step->value, sizeof(step->value)) == sizeof(step->value));
        break;
    case LINK:
        nic_set_link(world->nic, step->value % 2 != 0);
        break;
    case ANNOUNCE:
        nic_announce(world->nic);
        break;
    default:
        migrate(world, step);
    }
}

static void work(struct world *world)
{
    const struct virtio_net *net = world->nic->virtio;
    const uint8_t *status = &world->pci->config[offsetof(struct virtio_net_config, status)];
    uint8_t before = *status, byte;
    nic_work(world->nic);
    CHECK(net->active_pairs >= 1 && net->active_pairs <= PAIRS);
    world->reached |= (uint64_t)(read(world->host, &byte, 1) == 1) << SENT;
    world->reached |= (uint64_t)(world->memory->queues[0].used[1] != 0) << RECEIVED;
    world->reached |= (uint64_t)(net->active_pairs == PAIRS) << TWO_PAIRS;
    world->reached |= (uint64_t)(virtio_net_mac(net)[0] != 2) << ADDRESS;
    world->reached |= (uint64_t)((before & ~*status & VIRTIO_NET_S_ANNOUNCE) != 0) << ACKNOWLEDGED;
}

static void make(struct world *world)
{
    const struct virtio_place place = {
        .machine = -1, .pci = &world->bus, .interrupts = &world->interrupts, .ram = &world->ram};
    int pair[2];
    TEXT(why, 200);
    CHECK(guest_ram_init(&world->ram, 1 << 17, 0, GUEST_PAGES_SMALL) == 0);
    CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) == 0);
    pci_init(&world->bus);
    interrupts_init(&world->interrupts, -1, false);
    world->nic = nic_new(&(struct card_options){.mac = {2}, .queues = PAIRS}, true,
                         &(struct card_files){1, {pair[0]}, {-1}, 1500}, &place, &why);
    CHECK(world->nic != NULL);
    world->pci = &world->nic->virtio->served.pci;
    world->memory = guest_ram_at(&world->ram, 0, sizeof(*world->memory));
    world->host = pair[1];
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    struct world world = {.reached = 0};
    struct fuzz_script script = {bytes, length};
    uint32_t refused;
    make(&world);
    fuzz_take(&script, &refused, sizeof(refused));
    fuzz_take(&script, world.memory, sizeof(*world.memory));
    start(&world, refused);
    for (unsigned i = 0; i < STEPS_MAX && script.left > 0; i++) {
        struct step step;
        fuzz_take(&script, &step, sizeof(step));
        take_step(&world, &step);
        work(&world);
    }
    start(&world, 0);
    CHECK(world.pci->is_started);
    nic_free(world.nic);
    close(world.host);
    interrupts_deinit(&world.interrupts);
    guest_ram_deinit(&world.ram);
    return world.reached;
}

static size_t seed(unsigned number, uint8_t *bytes)
{
    enum { DATA = offsetof(struct memory, data) };
    static const uint8_t commands[][4] = {{4, 0, 2, 0}, {1, 1, 6, 0}, {3, 0, 0, 0}};
    static const struct step steps[] = {{ANNOUNCE, 0, 0}, {STREAM, 0, 4 << 24},
                                        {STREAM, 0, 0},   {MIGRATE, 0, 0},
                                        {LINK, 0, 0},     {RESTART, 0, 1 << VIRTIO_NET_F_MQ}};
    const struct memory memory = {
        .queues = {[0] = {{{0x1000, 2000, VRING_DESC_F_WRITE, 0}}, {0, 1}, {0}},
                   [3] = {{{0x2000, 72, 0, 0}}, {0, 1}, {0}},
                   [CONTROL] = {{{DATA, 10, VRING_DESC_F_NEXT, 1},
                                 {DATA + 32, 1, VRING_DESC_F_WRITE, 0}},
                                {0, 1},
                                {0}}},
    };
    if (number >= sizeof(commands) / sizeof(commands[0]))
        return 0;
    memset(bytes, 0, sizeof(uint32_t));
    bytes += sizeof(uint32_t);
    memcpy(bytes, &memory, sizeof(memory));
    memcpy(bytes + DATA, commands[number], sizeof(commands[0]));
    memcpy(bytes + sizeof(memory), steps, sizeof(steps));
    return sizeof(uint32_t) + sizeof(memory) + sizeof(steps);
}

const struct fuzz_target fuzz_target = {
    .name = "virtio_net", .run = run, .seed = seed, .marks = marks};

// SPDX-License-Identifier: Apache-2.0
// A hostile driver and a hostile network at the e1000. The script is the start of the guest's
// memory, with both rings, and then steps. Beside "no crash", no step may send more than a bounded
// number of frames, and the device must work again after a reset.
#include <linux/pci_regs.h>
#include <string.h>

#include "base/check.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/net/e1000_ring.h"
#include "tests/fuzz/fuzz.h"

enum { RING_SIZE = 8, MEMORY_BYTES = 1 << 17, STEPS_MAX = 32, FRAMES_PER_STEP_MAX = 256 };
enum action { WRITE, READ, PORT, MEMORY, RECEIVE, WORK, LINK, BUSY, MIGRATE, ACTIONS };

struct memory {
    struct e1000_descriptor transmit[RING_SIZE], receive[RING_SIZE];
    uint8_t data[128];
};

struct step {
    uint8_t action, size;
    uint16_t place;
    uint32_t value;
};

static const char *const marks[] = {
    "a frame sent",       "a packet segmented", "a frame received",
    "a frame that waits", "a state loaded",     NULL,
};
enum mark { SENT, SEGMENTED, RECEIVED, WAITING, LOADED };

struct world {
    struct pci bus;
    struct guest_memory memory;
    uint8_t log[MEMORY_BYTES / GUEST_PAGE_BYTES / 8];
    unsigned frames;
    bool is_busy;
    uint64_t reached;
};

// Apart, so that the sanitizer sees their ends.
static struct e1000 nic;
static _Alignas(8) uint8_t ram[MEMORY_BYTES];
static uint8_t frame[E1000_FRAME_BYTES_MAX];

static uint8_t *on_reserve(void *context)
{
    return ((struct world *)context)->is_busy ? NULL : frame;
}

static void on_send(void *context, size_t length)
{
    struct world *world = context;
    CHECK(length <= sizeof(frame) && ++world->frames <= FRAMES_PER_STEP_MAX);
    world->reached |= 1 << SENT;
}

static void on_wake(void *context)
{
    (void)context;
}

static void put(unsigned index, uint32_t value)
{
    nic.pci.write(&nic, 4 * index, (const uint8_t *)&value, sizeof(value));
}

static void start(void)
{
    nic.pci.config[PCI_COMMAND] |= PCI_COMMAND_MASTER;
    put(E1000_CTRL, E1000_CTRL_RST | UINT32_C(1) << 31); // with the PHY
    put(E1000_CTRL, E1000_CTRL_VME);
    put(E1000_TX + E1000_LENGTH, RING_SIZE * sizeof(struct e1000_descriptor));
    put(E1000_RX + E1000_LENGTH, RING_SIZE * sizeof(struct e1000_descriptor));
    put(E1000_RX + E1000_BASE_LOW, offsetof(struct memory, receive));
    put(E1000_TCTL, E1000_TCTL_EN);
    put(E1000_RCTL, E1000_RCTL_EN | E1000_RCTL_UPE | E1000_RCTL_MPE | E1000_RCTL_LPE);
}

static void migrate(struct world *world, const struct step *step)
{
    static uint8_t bytes[4096];
    struct device_state saved = {bytes, sizeof(bytes), 0, false, false};
    e1000_state(&nic, &saved);
    CHECK(!saved.is_cut);
    memcpy(bytes + step->place % saved.length, &step->value, sizeof(step->value));
    e1000_state(&nic, &(struct device_state){bytes, saved.length, 0, true, false});
    world->reached |= 1 << LOADED;
}

static void take_step(struct world *world, const struct step *step)
{
    uint8_t bytes[8] = {0};
    unsigned size = 1u << step->size % 4;
    memcpy(bytes, &step->value, sizeof(step->value));
    switch (step->action % ACTIONS) {
    case WRITE:
        nic.pci.write(&nic, step->place, bytes, size);
        break;
    case READ:
        nic.pci.read(&nic, step->place, bytes, size);
        break;
    case PORT:
        pci_io_write(&world->bus, PCI_IO_FIRST + step->place % 16, bytes, size);
        pci_io_read(&world->bus, PCI_IO_FIRST + step->place % 16, bytes, size);
        break;
    case MEMORY:
        memcpy(ram + step->place % sizeof(struct memory), bytes, size);
        break;
    case RECEIVE:
        if (!e1000_receive(&nic, ram + step->place, step->value % (1 << 16)))
            world->reached |= 1 << WAITING;
        break;
    case WORK:
        e1000_transmit(&nic);
        break;
    case LINK:
        e1000_set_link(&nic, step->value % 2 != 0);
        break;
    case BUSY:
        world->is_busy = !world->is_busy;
        break;
    default:
        migrate(world, step);
    }
}

static void check_that_it_works_again(struct world *world)
{
    const struct e1000_descriptor packet = {0x1000, 60 | 1 << 24, 0};
    world->is_busy = false;
    world->frames = 0;
    e1000_set_link(&nic, true);
    start();
    memcpy(ram, &packet, sizeof(packet));
    put(E1000_TX + E1000_TAIL, 1);
    CHECK(world->frames == 1);
}

static uint64_t run(const uint8_t *bytes, size_t length)
{
    static const uint8_t mac[CARD_MAC_BYTES] = {2};
    static struct world world;
    struct fuzz_script script = {bytes, length};
    world = (struct world){.memory = {.log = world.log, .log_bytes = sizeof(world.log)}};
    memset(&nic, 0, offsetof(struct e1000, packet));
    memset(ram, 0, sizeof(ram));
    fuzz_take(&script, ram, sizeof(struct memory));
    guest_memory_add(&world.memory, &(struct guest_region){0, 0, sizeof(ram), ram});
    pci_init(&world.bus);
    e1000_init(&nic, mac, &world.bus, PCI_SLOT_FIRST, &world.memory,
               &(struct e1000_wires){on_reserve, on_send, on_wake, &world});
    start();
    for (unsigned i = 0; i < STEPS_MAX && script.left > 0; i++) {
        struct step step;
        fuzz_take(&script, &step, sizeof(step));
        world.frames = 0;
        take_step(&world, &step);
        world.reached |= (uint64_t)(nic.registers[E1000_TSCTC] > 0) << SEGMENTED;
        world.reached |= (uint64_t)(nic.registers[E1000_GPRC] > 0) << RECEIVED;
    }
    uint64_t reached = world.reached;
    check_that_it_works_again(&world);
    return reached;
}

static size_t seed(unsigned number, uint8_t *bytes)
{
    enum {
        DATA = offsetof(struct memory, data),
        TDT = 4 * (E1000_TX + E1000_TAIL),
        RDT = 4 * (E1000_RX + E1000_TAIL)
    };
    static const struct step scripts[][6] = {
        {{WRITE, 2, TDT, 1},
         {BUSY, 0, 0, 0},
         {WRITE, 2, TDT, 4},
         {MIGRATE, 0, 0, 0},
         {BUSY, 0, 0, 0},
         {WORK, 0, 0, 0}},
        {{RECEIVE, 0, DATA, 60},
         {WRITE, 2, RDT, 7},
         {RECEIVE, 0, DATA, 5000},
         {LINK, 0, 0, 0},
         {PORT, 2, 0, 0xc0},
         {READ, 2, 0x4088, 0}},
        // The PHY in loopback mode, and the EEPROM.
        {{WRITE, 2, 0x20, 0x04204000},
         {WRITE, 2, RDT, 7},
         {WRITE, 2, TDT, 4},
         {WRITE, 2, 0x10, 6},
         {WRITE, 2, 0x10, 7},
         {MEMORY, 2, 8, 0}},
    };
    struct memory memory = {
        .transmit = {{DATA, 0x4d280040, 0x00142200}, // legacy, with checksum and tag
                     {UINT64_C(0x000032220021180e), 0x27001000, 0x02003600}, // TSO context
                     {DATA, 0x64100036, 0x00140300},
                     {0x1000, 0x6d101000, 0x00140300}},
        .data = {2, [12] = 0x81},
    };
    if (number >= sizeof(scripts) / sizeof(scripts[0]))
        return 0;
    for (unsigned i = 0; i < RING_SIZE; i++)
        memory.receive[i].address = 0x8000 + i * 0x800;
    memcpy(bytes, &memory, sizeof(memory));
    memcpy(bytes + sizeof(memory), scripts[number], sizeof(scripts[0]));
    return sizeof(memory) + sizeof(scripts[0]);
}

const struct fuzz_target fuzz_target = {.name = "e1000", .run = run, .seed = seed, .marks = marks};

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/pci/watchdog.h"

#include <string.h>

enum {
    MEMORY_BYTES = 16,
    PRELOAD_AT = 0, // of stage 1; of stage 2 four bytes behind it
    RELOAD_AT = 12,
    RELOAD = 1, // of the second byte: the guest speaks
    PRELOAD_MASK = 0xfffff,

    CONFIG_AT = 0x60, // in the configuration
    CONFIG_IS_FAST = 1 << 2,
    CONFIG_IS_SILENT = 1 << 5, // nothing happens at the end
    LOCK_AT = 0x68,
    LOCK_IS_LOCKED = 1 << 0,
    LOCK_IS_ON = 1 << 1,

    CLOCK_MHZ = 33,  // of the bus
    SLOW_SHIFT = 15, // ticks are that much longer
    FAST_SHIFT = 5,
};

static void begin(struct watchdog *watchdog, uint8_t stage)
{
    bool is_fast = (watchdog->pci.config[CONFIG_AT] & CONFIG_IS_FAST) != 0;
    uint64_t ns = 0;
    if (stage > 0) {
        uint64_t clocks = ((uint64_t)watchdog->preload[stage - 1] + 1) // zero is counted too
                          << (is_fast ? FAST_SHIFT : SLOW_SHIFT);
        ns = clocks * 1000 / CLOCK_MHZ;
    }
    watchdog->stage = stage;
    watchdog->wires.wait(watchdog->wires.context, ns);
}

void watchdog_expire(struct watchdog *watchdog)
{
    uint8_t ended = watchdog->stage;
    if (ended == 0)
        return;
    begin(watchdog, ended == 1 ? 2 : 0);
    if (ended == 2)
        watchdog->pci.config[LOCK_AT] &= (uint8_t)~LOCK_IS_ON;
    if (ended == 2 && (watchdog->pci.config[CONFIG_AT] & CONFIG_IS_SILENT) == 0)
        watchdog->wires.bite(watchdog->wires.context);
}

// --- registers -----------------------------------------------------------------------------------

static void on_configured(void *context)
{
    struct watchdog *watchdog = context;
    uint8_t lock = watchdog->pci.config[LOCK_AT];
    bool is_on = (lock & LOCK_IS_ON) != 0;
    if (is_on != (watchdog->stage > 0))
        begin(watchdog, is_on);
    if ((lock & LOCK_IS_LOCKED) != 0)
        watchdog->pci.writable[LOCK_AT] = 0; // until the next reset
}

static void on_read(void *context, uint32_t offset, uint8_t *bytes, unsigned size)
{
    (void)context;
    (void)offset;
    memset(bytes, 0, size);
}

// Each change needs two words to the last register before it, so that no stray write makes one.
static void on_write(void *context, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    static const uint8_t words[] = {0x80, 0x86};
    struct watchdog *watchdog = context;
    uint32_t value = 0;
    memcpy(&value, bytes, size < sizeof(value) ? size : sizeof(value));
    if (watchdog->unlocked < sizeof(words)) {
        bool is_word = offset == RELOAD_AT && (value & 0xff) == words[watchdog->unlocked];
        watchdog->unlocked = is_word ? watchdog->unlocked + 1 : 0;
        return;
    }
    watchdog->unlocked = 0;
    if (offset == PRELOAD_AT || offset == PRELOAD_AT + sizeof(value))
        watchdog->preload[offset / sizeof(value)] = value & PRELOAD_MASK;
    if (offset == RELOAD_AT && (value >> 8 & RELOAD) != 0 && watchdog->stage > 0)
        begin(watchdog, 1);
}

// --- life ----------------------------------------------------------------------------------------

void watchdog_init(struct watchdog *watchdog, struct pci *pci, const struct watchdog_wires *wires)
{
    static const struct pci_identity identity = {0x8086, 0x25ab, 0x1af4, 0x1100, 0x088000, 0};
    *watchdog = (struct watchdog){
        .pci = {.memory_bytes = MEMORY_BYTES,
                .context = watchdog,
                .read = on_read,
                .write = on_write,
                .configured = on_configured},
        .wires = *wires,
        .preload = {PRELOAD_MASK, PRELOAD_MASK},
    };
    pci_add(pci, &watchdog->pci, &identity);
    watchdog->pci.writable[CONFIG_AT] = 0xff;
    watchdog->pci.writable[LOCK_AT] = LOCK_IS_LOCKED | LOCK_IS_ON | 1 << 2;
}

void watchdog_state(struct watchdog *watchdog, struct device_state *state)
{
    device_state_u32(state, &watchdog->preload[0]);
    device_state_u32(state, &watchdog->preload[1]);
    device_state_u8(state, &watchdog->stage);
    device_state_u8(state, &watchdog->unlocked);
    device_state_u8(state, &watchdog->pci.config[CONFIG_AT]);
    device_state_u8(state, &watchdog->pci.config[LOCK_AT]);
    if (!state->loads)
        return;
    on_configured(watchdog);
    if (watchdog->stage > 0)
        begin(watchdog, watchdog->stage == 1 ? 1 : 2);
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/pci/msix.h"

#include <poll.h>
#include <string.h>

#include "base/check.h"
#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/interrupts.h"

enum { DATA_AT = 8, CONTROL_AT = 12, MASKED = 1 };

static uint32_t get32(const uint8_t *bytes)
{
    return (uint32_t)bytes[0] | (uint32_t)bytes[1] << 8 | (uint32_t)bytes[2] << 16 |
           (uint32_t)bytes[3] << 24;
}

static bool is_masked(const struct msix *msix, unsigned vector)
{
    return !msix->is_on || (msix->table[vector * MSIX_ENTRY_BYTES + CONTROL_AT] & MASKED) != 0;
}

// While it is not connected the eventfd keeps what it is told.
static void update(struct msix *msix, struct msix_event *event)
{
    bool is_wanted =
        event->event >= 0 && event->vector < msix->vector_count && !is_masked(msix, event->vector);
    uint32_t number = is_wanted ? msix->numbers[event->vector] : event->number;
    if (event->is_connected && (!is_wanted || number != event->number)) {
        CHECK(interrupts_connect(msix->interrupts, event->number, event->event, false) == 0);
        event->is_connected = false;
    }
    if (is_wanted && !event->is_connected) {
        CHECK(interrupts_connect(msix->interrupts, number, event->event, true) == 0);
        event->is_connected = true;
        event->number = number;
    }
}

static void update_all(struct msix *msix)
{
    for (unsigned i = 0; i < MSIX_EVENTS_MAX; i++)
        update(msix, &msix->events[i]);
}

void msix_init(struct msix *msix, struct interrupts *interrupts, unsigned vector_count)
{
    CHECK(vector_count <= MSIX_VECTORS_MAX);
    *msix = (struct msix){.interrupts = interrupts, .vector_count = vector_count};
    for (unsigned i = 0; i < vector_count; i++) {
        msix->numbers[i] = interrupts_add_message(interrupts);
        msix->table[i * MSIX_ENTRY_BYTES + CONTROL_AT] = MASKED;
    }
    for (unsigned i = 0; i < MSIX_EVENTS_MAX; i++)
        msix->events[i] = (struct msix_event){.event = -1, .vector = MSIX_NO_VECTOR};
}

void msix_deinit(struct msix *msix)
{
    for (unsigned i = 0; i < msix->vector_count; i++)
        interrupts_drop_message(msix->interrupts, msix->numbers[i]);
    msix->vector_count = 0;
}

void msix_set_event(struct msix *msix, unsigned index, int event)
{
    struct msix_event *one = &msix->events[index];
    uint16_t vector = one->vector;
    one->vector = MSIX_NO_VECTOR;
    update(msix, one);
    one->event = event;
    one->vector = vector;
    update(msix, one);
}

bool msix_set_vector(struct msix *msix, unsigned index, uint16_t vector)
{
    bool is_there = vector < msix->vector_count;
    msix->events[index].vector = is_there ? vector : MSIX_NO_VECTOR;
    update(msix, &msix->events[index]);
    return is_there;
}

void msix_switch(struct msix *msix, bool is_on)
{
    if (msix->is_on == is_on)
        return;
    msix->is_on = is_on;
    update_all(msix);
}

void msix_table_read(const struct msix *msix, uint32_t offset, uint8_t *bytes, unsigned size)
{
    memset(bytes, 0, size);
    if (offset + size <= msix->vector_count * MSIX_ENTRY_BYTES)
        memcpy(bytes, msix->table + offset, size);
}

// A guest masks a vector before it changes what that writes; if not, the new message counts at
// once. One that KVM does not take goes nowhere.
static void route(const struct msix *msix, unsigned vector)
{
    const uint8_t *entry = msix->table + vector * MSIX_ENTRY_BYTES;
    uint64_t address = get32(entry) | (uint64_t)get32(entry + 4) << 32;
    if ((entry[CONTROL_AT] & MASKED) == 0)
        interrupts_route(msix->interrupts, msix->numbers[vector], address, get32(entry + DATA_AT));
}

void msix_table_write(struct msix *msix, uint32_t offset, const uint8_t *bytes, unsigned size)
{
    if (offset + size > msix->vector_count * MSIX_ENTRY_BYTES)
        return;
    memcpy(msix->table + offset, bytes, size);
    route(msix, offset / MSIX_ENTRY_BYTES);
    update_all(msix);
}

void msix_state(struct msix *msix, struct device_state *state)
{
    device_state_bytes(state, msix->table, msix->vector_count * MSIX_ENTRY_BYTES);
    for (unsigned i = 0; i < MSIX_EVENTS_MAX; i++) {
        uint16_t vector = msix->events[i].vector;
        device_state_u16(state, &vector);
        if (state->loads)
            msix_set_vector(msix, i, vector);
    }
    for (unsigned i = 0; i < msix->vector_count && state->loads; i++)
        route(msix, i);
    if (state->loads)
        update_all(msix);
}

static bool is_pending(const struct msix *msix, unsigned vector)
{
    for (unsigned i = 0; i < MSIX_EVENTS_MAX; i++) {
        const struct msix_event *event = &msix->events[i];
        struct pollfd file = {.fd = event->event, .events = POLLIN};
        if (event->vector == vector && !event->is_connected && event->event >= 0 &&
            poll(&file, 1, 0) == 1)
            return true;
    }
    return false;
}

void msix_pending_read(const struct msix *msix, uint32_t offset, uint8_t *bytes, unsigned size)
{
    memset(bytes, 0, size);
    for (unsigned i = 0; i < 8 * size && 8 * offset + i < msix->vector_count; i++)
        bytes[i / 8] |= (uint8_t)(is_pending(msix, 8 * offset + i) << i % 8);
}

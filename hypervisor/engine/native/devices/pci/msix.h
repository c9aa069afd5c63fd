// SPDX-License-Identifier: Apache-2.0
// A device's messages (PCI 3.0, 6.8.2): the guest fills a table with what each vector writes to
// interrupt a processor, and says which vector each of the device's events uses. KVM does the rest.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    MSIX_VECTORS_MAX = 34, // 32 queues, the configuration, one to spare
    MSIX_EVENTS_MAX = 33,
    MSIX_NO_VECTOR = 0xffff,
    MSIX_ENTRY_BYTES = 16,
};

struct device_state;
struct interrupts;

struct msix_event {
    int event; // an eventfd, the owner's; -1: none
    uint16_t vector;
    bool is_connected;
    uint32_t number; // of `interrupts`, while it is
};

struct msix {
    struct interrupts *interrupts;
    unsigned vector_count;
    uint32_t numbers[MSIX_VECTORS_MAX];                 // of `interrupts`
    uint8_t table[MSIX_VECTORS_MAX * MSIX_ENTRY_BYTES]; // as the guest has written it
    struct msix_event events[MSIX_EVENTS_MAX];
    bool is_on; // the function's own switches let messages out
};

void msix_init(struct msix *msix, struct interrupts *interrupts, unsigned vector_count);
void msix_deinit(struct msix *msix); // no event is left
// Which eventfd is the device's event `index`; -1: none any more.
void msix_set_event(struct msix *msix, unsigned index, int event);
// False if there is no such vector: then the event has none.
bool msix_set_vector(struct msix *msix, unsigned index, uint16_t vector);
void msix_switch(struct msix *msix, bool is_on);
void msix_table_read(const struct msix *msix, uint32_t offset, uint8_t *bytes, unsigned size);
void msix_table_write(struct msix *msix, uint32_t offset, const uint8_t *bytes, unsigned size);
void msix_state(struct msix *msix, struct device_state *state);
// Which vectors have something to say while they are masked, a bit each.
void msix_pending_read(const struct msix *msix, uint32_t offset, uint8_t *bytes, unsigned size);

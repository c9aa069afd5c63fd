// SPDX-License-Identifier: Apache-2.0
// Turns the events of virtio devices whose drivers do not use MSI-X into INTx interrupts.
#include "hypervisor/engine/native/devices/virtio/virtio_intx.h"
#include "hypervisor/engine/native/machine/machine_state.h"
#include "hypervisor/engine/native/parts/parts.h"

static bool is_wanted(const struct machine_options *options)
{
    return hardware_has_level(&options->hardware, 2);
}

static void *create(struct machine *machine)
{
    return &machine->interrupts;
}

static int news(void *interrupts)
{
    return ((const struct interrupts *)interrupts)->pin_events;
}

static void work(void *interrupts)
{
    virtio_intx_work(interrupts);
}

const struct machine_part part_intx = {
    .is_wanted = is_wanted,
    .create = create,
    .news = news,
    .work = work,
};

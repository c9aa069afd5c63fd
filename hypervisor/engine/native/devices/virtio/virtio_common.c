// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/virtio/virtio_common.h"

#include <linux/virtio_config.h>
#include <linux/virtio_pci.h>
#include <stddef.h>

#include "hypervisor/engine/native/devices/device_state.h"
#include "hypervisor/engine/native/devices/virtio/virtio_pci.h"

// --- life of the driver --------------------------------------------------------------------------

void virtio_common_stop(struct virtio_pci *device)
{
    if (device->is_started)
        device->work->stop(device->work->context);
    device->is_started = false;
}

void virtio_common_reset(struct virtio_pci *device)
{
    virtio_common_stop(device);
    if (device->work->reset != NULL)
        device->work->reset(device->work->context);
    device->is_barred &= device->is_level_3;
    device->status = 0;
    device->accepted = 0;
    device->queue_select = 0;
    device->intx.isr = 0;
    msix_set_vector(&device->msix, VIRTIO_CONFIG_EVENT, MSIX_NO_VECTOR);
    for (unsigned i = 0; i < device->queue_count; i++) {
        struct virtio_queue *queue = &device->queues[i];
        *queue = (struct virtio_queue){
            .size = VIRTIO_QUEUE_SIZE_MAX, .kick = queue->kick, .call = queue->call};
        msix_set_vector(&device->msix, i, MSIX_NO_VECTOR);
    }
}

void virtio_common_start(struct virtio_pci *device)
{
    if ((device->status & VIRTIO_CONFIG_S_DRIVER_OK) == 0 || device->is_started ||
        device->is_resting || device->is_barred)
        return;
    device->is_started = device->work->start(device->work->context, device->accepted,
                                             device->queues, device->queue_count);
    if (!device->is_started)
        device->status |= VIRTIO_CONFIG_S_NEEDS_RESET;
}

static void set_status(struct virtio_pci *device, uint8_t status)
{
    bool is_new = (status & ~device->status & VIRTIO_CONFIG_S_DRIVER_OK) != 0;
    if (status == 0) {
        virtio_common_reset(device);
        return;
    }
    device->status = status;
    if ((status & VIRTIO_CONFIG_S_FEATURES_OK) != 0 &&
        ((device->accepted & ~device->offered) != 0 ||
         (device->accepted & UINT64_C(1) << VIRTIO_F_VERSION_1) == 0))
        device->status &= (uint8_t)~VIRTIO_CONFIG_S_FEATURES_OK;
    if (is_new)
        virtio_common_start(device);
}

// --- registers -----------------------------------------------------------------------------------

static struct virtio_queue *selected(struct virtio_pci *device)
{
    return device->queue_select < device->queue_count ? &device->queues[device->queue_select]
                                                      : NULL;
}

static uint16_t vector_of(const struct virtio_pci *device, unsigned event)
{
    return device->msix.events[event].vector;
}

static uint32_t read_queue(struct virtio_pci *device, uint32_t offset)
{
    const struct virtio_queue *queue = selected(device);
    if (queue == NULL)
        return 0;
    switch (offset) {
    case VIRTIO_PCI_COMMON_Q_SIZE:
        return queue->size;
    case VIRTIO_PCI_COMMON_Q_MSIX:
        return vector_of(device, device->queue_select);
    case VIRTIO_PCI_COMMON_Q_ENABLE:
        return queue->is_enabled;
    case VIRTIO_PCI_COMMON_Q_NOFF:
        return device->queue_select;
    case VIRTIO_PCI_COMMON_Q_DESCLO:
        return (uint32_t)queue->descriptors;
    case VIRTIO_PCI_COMMON_Q_DESCHI:
        return (uint32_t)(queue->descriptors >> 32);
    case VIRTIO_PCI_COMMON_Q_AVAILLO:
        return (uint32_t)queue->available;
    case VIRTIO_PCI_COMMON_Q_AVAILHI:
        return (uint32_t)(queue->available >> 32);
    case VIRTIO_PCI_COMMON_Q_USEDLO:
        return (uint32_t)queue->used;
    case VIRTIO_PCI_COMMON_Q_USEDHI:
        return (uint32_t)(queue->used >> 32);
    default:
        return 0;
    }
}

uint32_t virtio_common_read(struct virtio_pci *device, uint32_t offset)
{
    switch (offset) {
    case VIRTIO_PCI_COMMON_DFSELECT:
        return device->offered_select;
    case VIRTIO_PCI_COMMON_DF:
        return device->offered_select < 2
                   ? (uint32_t)(device->offered >> (32 * device->offered_select))
                   : 0;
    case VIRTIO_PCI_COMMON_GFSELECT:
        return device->accepted_select;
    case VIRTIO_PCI_COMMON_GF:
        return device->accepted_select < 2
                   ? (uint32_t)(device->accepted >> (32 * device->accepted_select))
                   : 0;
    case VIRTIO_PCI_COMMON_MSIX:
        return vector_of(device, VIRTIO_CONFIG_EVENT);
    case VIRTIO_PCI_COMMON_NUMQ:
        return device->queue_count;
    case VIRTIO_PCI_COMMON_STATUS:
        return device->status;
    case VIRTIO_PCI_COMMON_CFGGENERATION:
        return device->config_generation;
    case VIRTIO_PCI_COMMON_Q_SELECT:
        return device->queue_select;
    default:
        return read_queue(device, offset);
    }
}

static void set_half(uint64_t *value, bool is_high, uint32_t half)
{
    *value = is_high ? (*value & UINT32_MAX) | (uint64_t)half << 32
                     : (*value & ~(uint64_t)UINT32_MAX) | half;
}

static void write_queue(struct virtio_pci *device, uint32_t offset, uint32_t value)
{
    struct virtio_queue *queue = selected(device);
    if (queue == NULL)
        return;
    if (offset == VIRTIO_PCI_COMMON_Q_MSIX) {
        msix_set_vector(&device->msix, device->queue_select, (uint16_t)value);
        return;
    }
    if (queue->is_enabled) // its place is settled until the device is reset
        return;
    if (offset == VIRTIO_PCI_COMMON_Q_SIZE)
        queue->size = (uint16_t)value;
    else if (offset == VIRTIO_PCI_COMMON_Q_ENABLE)
        queue->is_enabled = value == 1;
    else if (offset == VIRTIO_PCI_COMMON_Q_DESCLO || offset == VIRTIO_PCI_COMMON_Q_DESCHI)
        set_half(&queue->descriptors, offset == VIRTIO_PCI_COMMON_Q_DESCHI, value);
    else if (offset == VIRTIO_PCI_COMMON_Q_AVAILLO || offset == VIRTIO_PCI_COMMON_Q_AVAILHI)
        set_half(&queue->available, offset == VIRTIO_PCI_COMMON_Q_AVAILHI, value);
    else if (offset == VIRTIO_PCI_COMMON_Q_USEDLO || offset == VIRTIO_PCI_COMMON_Q_USEDHI)
        set_half(&queue->used, offset == VIRTIO_PCI_COMMON_Q_USEDHI, value);
}

static void accept(struct virtio_pci *device, uint32_t value)
{
    if (device->accepted_select < 2 && (device->status & VIRTIO_CONFIG_S_FEATURES_OK) == 0)
        set_half(&device->accepted, device->accepted_select == 1, value);
}

void virtio_common_write(struct virtio_pci *device, uint32_t offset, uint32_t value)
{
    switch (offset) {
    case VIRTIO_PCI_COMMON_DFSELECT:
        device->offered_select = value;
        break;
    case VIRTIO_PCI_COMMON_GFSELECT:
        device->accepted_select = value;
        break;
    case VIRTIO_PCI_COMMON_GF:
        accept(device, value);
        break;
    case VIRTIO_PCI_COMMON_MSIX:
        msix_set_vector(&device->msix, VIRTIO_CONFIG_EVENT, (uint16_t)value);
        break;
    case VIRTIO_PCI_COMMON_STATUS:
        set_status(device, (uint8_t)value);
        break;
    case VIRTIO_PCI_COMMON_Q_SELECT:
        device->queue_select = (uint16_t)value;
        break;
    default:
        write_queue(device, offset, value);
    }
}

// --- state ---------------------------------------------------------------------------------------

static void queue_state(struct virtio_queue *queue, struct device_state *state)
{
    device_state_u16(state, &queue->size);
    device_state_u8(state, &queue->is_enabled);
    device_state_u64(state, &queue->descriptors);
    device_state_u64(state, &queue->available);
    device_state_u64(state, &queue->used);
    device_state_u16(state, &queue->next);
}

void virtio_common_state(struct virtio_pci *device, struct device_state *state)
{
    device_state_u64(state, &device->accepted);
    device_state_u32(state, &device->offered_select);
    device_state_u32(state, &device->accepted_select);
    device_state_u16(state, &device->queue_select);
    device_state_u8(state, &device->status);
    device_state_u8(state, &device->config_generation);
    device_state_bytes(state, device->config, sizeof(device->config));
    for (unsigned i = 0; i < device->queue_count; i++)
        queue_state(&device->queues[i], state);
    if ((device->accepted & ~device->offered) != 0 && state->loads) // it is another device's
        state->is_cut = true;
}

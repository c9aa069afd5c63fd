// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/virtio/served_devices.h"

#include <errno.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "base/check.h"
#include "base/text.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/errors/codes.h"

#define PORTS (UINT64_C(1) << 40) // what `news` says of the console's files, and above

// --- what is waited for --------------------------------------------------------------------------

// Which device and which of its queues, in what epoll remembers.
static uint64_t number_of(unsigned device, unsigned queue)
{
    return (uint64_t)device << 32 | queue;
}

static bool listen_to(struct served_devices *devices, struct virtio_served *device)
{
    unsigned number = devices->count++;
    CHECK(number < SERVED_DEVICES_MAX);
    devices->all[number] = device;
    for (unsigned i = 0; i < device->pci.queue_count; i++) {
        struct epoll_event event = {.events = EPOLLIN, .data.u64 = number_of(number, i)};
        if (epoll_ctl(devices->news, EPOLL_CTL_ADD, device->pci.queues[i].kick, &event) != 0)
            return false;
    }
    return true;
}

void served_devices_work(struct served_devices *devices)
{
    enum { EVENTS_MAX = 16 };
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(devices->news, events, EVENTS_MAX, 0);
    for (int i = 0; i < count; i++) {
        uint64_t number = events[i].data.u64;
        if (number >= PORTS)
            virtio_console_ready(&devices->console, number);
        else
            virtio_served_kicked(devices->all[number >> 32], (uint32_t)number);
    }
}

// --- life ----------------------------------------------------------------------------------------

static bool add_ports(struct served_devices *devices, const struct virtio_place *place,
                      const struct virtio_console_options *ports, struct text *why)
{
    if (ports[0].name == NULL)
        return true;
    return virtio_console_init(&devices->console, place, ports, devices->news, PORTS, why) &&
           listen_to(devices, &devices->console.served);
}

// Its region is the last one.
static bool add_memory(struct served_devices *devices, const struct virtio_place *place,
                       const struct virtio_balloon_wires *wires)
{
    const struct guest_ram_region *region = &place->ram->regions[place->ram->region_count - 1];
    return virtio_mem_init(&devices->memory, place, region, wires) &&
           listen_to(devices, &devices->memory.served);
}

void served_devices_grow(struct served_devices *devices, uint64_t bytes)
{
    if (devices->memory.region != NULL)
        virtio_mem_want(&devices->memory, bytes);
}

bool served_devices_init(struct served_devices *devices, const struct virtio_place *place,
                         const struct virtio_balloon_wires *wires, bool has_spare_memory,
                         const struct virtio_console_options *ports, struct text *why)
{
    *devices = (struct served_devices){.news = epoll_create1(EPOLL_CLOEXEC)};
    bool is_good = devices->news >= 0 && virtio_rng_init(&devices->rng, place) &&
                   listen_to(devices, &devices->rng.served) &&
                   virtio_balloon_init(&devices->balloon, place, wires) &&
                   listen_to(devices, &devices->balloon.served) &&
                   (!has_spare_memory || add_memory(devices, place, wires)) &&
                   add_ports(devices, place, ports, why);
    if (!is_good && why->length == 0)
        text_fail(why, CODE_HOST_RESOURCES, "cannot create the VM's built-in virtio devices: %s",
                  strerror(errno));
    return is_good;
}

void served_devices_deinit(struct served_devices *devices)
{
    for (unsigned i = 0; i < devices->count; i++)
        virtio_served_deinit(devices->all[i]);
    virtio_console_hang_up(&devices->console);
    virtio_mem_deinit(&devices->memory);
    if (devices->news > 0)
        close(devices->news);
    *devices = (struct served_devices){.count = 0};
}

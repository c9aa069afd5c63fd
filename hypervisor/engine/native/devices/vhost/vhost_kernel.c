// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/devices/vhost/vhost_kernel.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/vhost.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/text.h"
#include "hypervisor/engine/native/devices/guest_ram.h"
#include "hypervisor/engine/native/devices/virtio/vhost_ring.h"
#include "hypervisor/engine/native/devices/virtio/virtio_pci.h"
#include "hypervisor/errors/codes.h"

int vhost_kernel_open(const char *path, const char *module, struct text *why)
{
    int vhost = open(path, O_RDWR | O_CLOEXEC);
    if (vhost < 0)
        text_fail(why, CODE_KVM, "%s: cannot open the device (kernel module %s): %s", path, module,
                  strerror(errno));
    return vhost;
}

bool vhost_kernel_own(int vhost, uint64_t *features)
{
    return ioctl(vhost, VHOST_SET_OWNER) == 0 && ioctl(vhost, VHOST_GET_FEATURES, features) == 0;
}

static bool give_memory(int vhost, const struct guest_ram *ram)
{
    struct {
        struct vhost_memory head;
        struct vhost_memory_region regions[GUEST_RAM_REGIONS_MAX];
    } memory = {.head = {.nregions = ram->region_count}};
    for (unsigned i = 0; i < ram->region_count; i++) {
        const struct guest_ram_region *region = &ram->regions[i];
        memory.regions[i] = (struct vhost_memory_region){
            .guest_phys_addr = region->address,
            .memory_size = region->length,
            .userspace_addr = (uint64_t)(uintptr_t)region->bytes,
        };
    }
    return ioctl(vhost, VHOST_SET_MEM_TABLE, &memory) == 0;
}

bool vhost_kernel_begin(int vhost, uint64_t features, const struct guest_ram *ram)
{
    uint64_t log = (uint64_t)(uintptr_t)ram->log.bits;
    if (log != 0 && ioctl(vhost, VHOST_SET_LOG_BASE, &log) != 0)
        return false;
    features |= log != 0 ? UINT64_C(1) << VHOST_F_LOG_ALL : 0;
    return ioctl(vhost, VHOST_SET_FEATURES, &features) == 0 && give_memory(vhost, ram);
}

uint16_t vhost_kernel_next(int vhost, unsigned index)
{
    struct vhost_vring_state state = {.index = index};
    return ioctl(vhost, VHOST_GET_VRING_BASE, &state) == 0 ? (uint16_t)state.num : 0;
}

bool vhost_kernel_start_ring(int vhost, unsigned index, const struct virtio_queue *queue,
                             const struct guest_ram *ram)
{
    struct vhost_vring_addr address = {.index = index};
    struct vhost_vring_state number = {index, queue->size}, base = {index, queue->next};
    struct vhost_vring_file kick = {index, queue->kick}, call = {index, queue->call};
    return vhost_ring_find(ram, queue, &address) &&
           ioctl(vhost, VHOST_SET_VRING_NUM, &number) == 0 &&
           ioctl(vhost, VHOST_SET_VRING_BASE, &base) == 0 &&
           ioctl(vhost, VHOST_SET_VRING_ADDR, &address) == 0 &&
           ioctl(vhost, VHOST_SET_VRING_KICK, &kick) == 0 &&
           ioctl(vhost, VHOST_SET_VRING_CALL, &call) == 0;
}

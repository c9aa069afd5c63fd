// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/machine_caches.h"

#include "hypervisor/engine/native/machine/machine_state.h"

bool machine_caches_begin(struct machine *machine, bool are_replicated)
{
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++)
        machine->caches.images[i].is_replicated = are_replicated;
    machine->caches.are_in_use = virtio_devices_begin_caching(&machine->devices);
    return machine->caches.are_in_use;
}

bool machine_caches_adopt(struct machine *machine, int file)
{
    bool has_any = false;
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        struct cache_image *image = &machine->caches.images[i];
        if (!cache_image_adopt(image, file, (off_t)(checkpoint_cache_page(i) * CACHE_PAGE_BYTES)))
            return false;
        has_any |= image->bytes != NULL;
    }
    return !has_any || machine_caches_begin(machine, false);
}

bool machine_caches_have_changes(const struct machine_caches *caches)
{
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        if (caches->images[i].first != caches->images[i].end)
            return true;
    }
    return false;
}

// The guest is served as usual while a cache has changes, or an error for its next flush.
bool machine_caches_drain(struct machine *machine)
{
    bool are_empty = !machine_caches_have_changes(&machine->caches);
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++)
        are_empty &= !machine->caches.images[i].has_lost_write;
    return virtio_devices_drain(&machine->devices, are_empty);
}

void machine_caches_end(struct machine *machine)
{
    virtio_devices_end_caching(&machine->devices);
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++)
        cache_image_close(&machine->caches.images[i]);
    machine->caches.are_in_use = false;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/machine_caches.h"

#include "base/host/clock.h"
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

static bool has_lost_write(const struct machine_caches *caches)
{
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++) {
        if (caches->images[i].has_lost_write)
            return true;
    }
    return false;
}

const char *machine_caches_find_hindrance(const struct machine *machine)
{
    if (has_lost_write(&machine->caches))
        return "a cached write has failed; the guest must flush its disks first, to learn of that";
    return machine->is_disk_gone
               ? "the guest's writes wait for a disk that is out of space or unavailable"
               : NULL;
}

// No disk takes a request while they drain, so an attempt is short. The next one follows when the
// slow requests are answered, and may take twice as long.
bool machine_caches_drain(struct machine *machine)
{
    enum { FIRST_MS = 100, DOUBLINGS_MAX = 8 };
    struct machine_caches *caches = &machine->caches;
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    bool is_late = caches->drain_until_ms != 0 && now_ms >= caches->drain_until_ms;
    bool drains = !is_late && !machine_caches_have_changes(caches) && !has_lost_write(caches) &&
                  virtio_devices_can_drain(&machine->devices);
    caches->failed_drains += is_late && caches->failed_drains < DOUBLINGS_MAX;
    if (!drains)
        caches->drain_until_ms = 0;
    else if (caches->drain_until_ms == 0)
        caches->drain_until_ms = now_ms + ((uint64_t)FIRST_MS << caches->failed_drains);
    return virtio_devices_drain(&machine->devices, drains);
}

void machine_caches_end(struct machine *machine)
{
    virtio_devices_end_caching(&machine->devices);
    for (unsigned i = 0; i < MACHINE_DISKS_MAX; i++)
        cache_image_close(&machine->caches.images[i]);
    machine->caches = (struct machine_caches){.are_in_use = false};
}

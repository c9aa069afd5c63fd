// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/dirty_rings.h"

#include <errno.h>
#include <linux/kvm.h>
#include <sys/ioctl.h>
#include <sys/mman.h>

#include "hypervisor/engine/native/devices/virtio/vhost_ring.h"
#include "hypervisor/engine/native/machine/kvm_machine.h"

enum {
    PAGE = GUEST_RAM_PAGE_BYTES,
    RING_BYTES = DIRTY_RING_ENTRIES * sizeof(struct kvm_dirty_gfn)
};

void dirty_rings_enable(struct dirty_rings *rings, int machine)
{
    struct kvm_enable_cap wish = {.cap = KVM_CAP_DIRTY_LOG_RING, .args = {RING_BYTES}};
    rings->are_in_use = ioctl(machine, KVM_ENABLE_CAP, &wish) == 0;
}

bool dirty_rings_add(struct dirty_rings *rings, int vcpu)
{
    void *entries = mmap(NULL, RING_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, vcpu,
                         (off_t)KVM_DIRTY_LOG_PAGE_OFFSET * PAGE);
    if (entries != MAP_FAILED)
        rings->each[rings->count++].entries = entries;
    return entries != MAP_FAILED;
}

void dirty_rings_deinit(struct dirty_rings *rings)
{
    while (rings->count > 0)
        munmap(rings->each[--rings->count].entries, RING_BYTES);
}

struct marking {
    struct guest_memory memory;
    struct kvm_machine_slot slots[KVM_MACHINE_SLOTS_MAX];
    unsigned slot_count;
};

// The slot of the video memory may be gone. All of that counts as dirty then.
static void mark(const struct marking *marking, const struct kvm_dirty_gfn *entry)
{
    for (unsigned i = 0; i < marking->slot_count; i++) {
        const struct kvm_machine_slot *slot = &marking->slots[i];
        if (slot->number == entry->slot)
            guest_memory_mark_address(&marking->memory, slot->memory.address + entry->offset * PAGE,
                                      PAGE);
    }
}

// KVM stops a vCPU well before its ring is full. If it fails to, it overwrites entries.
bool dirty_rings_collect(struct dirty_rings *rings, const struct guest_ram *ram)
{
    struct marking marking;
    marking.slot_count = kvm_machine_list_slots(ram, marking.slots);
    vhost_ring_view_memory(ram, &marking.memory);
    for (struct dirty_ring *ring = rings->each; ring < rings->each + rings->count; ring++) {
        for (;; ring->collected++) {
            struct kvm_dirty_gfn *entry = &ring->entries[ring->collected % DIRTY_RING_ENTRIES];
            if (__atomic_load_n(&entry->flags, __ATOMIC_ACQUIRE) != KVM_DIRTY_GFN_F_DIRTY)
                break;
            mark(&marking, entry);
            __atomic_store_n(&entry->flags, KVM_DIRTY_GFN_F_RESET, __ATOMIC_RELEASE);
        }
        rings->have_overflowed |= ring->collected - ring->returned >= DIRTY_RING_ENTRIES;
    }
    errno = EOVERFLOW;
    return !rings->have_overflowed;
}

static bool is_returned(const struct dirty_ring *ring)
{
    const struct kvm_dirty_gfn *last = &ring->entries[(ring->collected - 1) % DIRTY_RING_ENTRIES];
    return ring->returned == ring->collected ||
           __atomic_load_n(&last->flags, __ATOMIC_ACQUIRE) != KVM_DIRTY_GFN_F_RESET;
}

// One call serves all rings, but newer kernels cut it short for a signal.
bool dirty_rings_return(struct dirty_rings *rings, int machine)
{
    for (struct dirty_ring *ring = rings->each; ring < rings->each + rings->count; ring++) {
        for (bool again = !is_returned(ring); again;
             again = !is_returned(ring) && !rings->have_overflowed) {
            if (ioctl(machine, KVM_RESET_DIRTY_RINGS, 0) < 0 && errno != EINTR)
                return false;
        }
        ring->returned = ring->collected;
    }
    return true;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/dirty_rings.h"

#include <errno.h>
#include <linux/kvm.h>
#include <signal.h>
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

static struct kvm_dirty_gfn *entry_at(const struct dirty_ring *ring, uint32_t count)
{
    return &ring->entries[count % DIRTY_RING_ENTRIES];
}

static uint32_t flags_at(const struct dirty_ring *ring, uint32_t count)
{
    return __atomic_load_n(&entry_at(ring, count)->flags, __ATOMIC_ACQUIRE);
}

static void collect(struct dirty_ring *ring, const struct guest_ram *ram)
{
    struct marking marking;
    marking.slot_count = kvm_machine_list_slots(ram, marking.slots);
    vhost_ring_view_memory(ram, &marking.memory);
    while (!ring->is_adrift && ring->collected - ring->returned < DIRTY_RING_ENTRIES &&
           flags_at(ring, ring->collected) == KVM_DIRTY_GFN_F_DIRTY)
        mark(&marking, entry_at(ring, ring->collected++));
}

void dirty_rings_peek(struct dirty_rings *rings, const struct guest_ram *ram)
{
    for (unsigned i = 0; i < rings->count; i++)
        collect(&rings->each[i], ram);
}

// KVM looks for room only before it enters the guest, and one emulated string instruction can write
// more entries than it keeps in reserve. It then overwrites the oldest. Its next entry shows by how
// many, and it must get that many back too, or the ring would stay full for good.
static void find_place(struct dirty_rings *rings, struct dirty_ring *ring)
{
    uint32_t end = ring->returned + DIRTY_RING_ENTRIES;
    if (flags_at(ring, end - 1) == KVM_DIRTY_GFN_F_DIRTY) {
        rings->have_lost_pages = ring->is_adrift = true;
        ring->collected = end;
    }
    for (uint32_t count = ring->collected; ring->is_adrift && count != end; count++) {
        if (flags_at(ring, count) != KVM_DIRTY_GFN_F_DIRTY)
            continue;
        ring->collected = count;
        ring->is_adrift = false;
    }
}

// One call serves all rings. Newer kernels cut it short for a signal, and may then report success
// and leave the last pages writable that they have taken off a ring (kvm_dirty_ring_reset).
static bool reset(int machine)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    bool is_done = ioctl(machine, KVM_RESET_DIRTY_RINGS, 0) >= 0 || errno == EINTR;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return is_done;
}

// SIGSTOP and a debugger can still interrupt a reset, which a second one then shows.
bool dirty_rings_empty(struct dirty_rings *rings, const struct guest_ram *ram, int machine,
                       unsigned first, unsigned end)
{
    for (struct dirty_ring *ring = rings->each + first; ring < rings->each + end; ring++) {
        find_place(rings, ring);
        collect(ring, ram);
        for (; ring->returned != ring->collected; ring->returned++)
            __atomic_store_n(&entry_at(ring, ring->returned)->flags, KVM_DIRTY_GFN_F_RESET,
                             __ATOMIC_RELEASE);
    }
    unsigned resets = 0;
    for (const struct dirty_ring *ring = rings->each + first; ring < rings->each + end; ring++) {
        for (; flags_at(ring, ring->returned - 1) == KVM_DIRTY_GFN_F_RESET; resets++) {
            if (!reset(machine))
                return false;
        }
    }
    rings->have_lost_pages |= resets > 1;
    return true;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/harvest.h"

#include <errno.h>
#include <linux/kvm.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/memory.h"
#include "hypervisor/engine/native/machine/kvm_machine.h"

enum { PAGE = GUEST_RAM_PAGE_BYTES, WORD_BITS = 64, WORD_COVERS = WORD_BITS * PAGE };

static uint64_t words_of(const struct guest_ram_region *region)
{
    return (region->length + WORD_COVERS - 1) / WORD_COVERS;
}

// --- collecting ----------------------------------------------------------------------------------

static void add(struct harvest *harvest, struct dirty_pages *pages, uint64_t word, uint64_t bits)
{
    if (bits == 0)
        return;
    dirty_pages_add_word(pages, word, bits);
    if (harvest->missed != NULL)
        harvest->missed[word] |= bits;
}

static bool collect_bitmap(struct harvest *harvest, struct dirty_pages *pages,
                           const struct kvm_machine_slot *slot)
{
    uint64_t first = slot->memory.offset / WORD_COVERS, end = first + words_of(&slot->memory);
    if (harvest->of_kvm == NULL)
        harvest->of_kvm = memory_new(pages->word_count * sizeof(uint64_t));
    struct kvm_dirty_log wish = {.slot = slot->number, .dirty_bitmap = harvest->of_kvm + first};
    if (ioctl(harvest->machine, KVM_GET_DIRTY_LOG, &wish) != 0)
        return false;
    for (; first < end; first += DIRTY_GROUP_WORDS) {
        uint64_t count = MIN(end - first, DIRTY_GROUP_WORDS);
        if (memory_is_zero(harvest->of_kvm + first, count * sizeof(uint64_t)))
            continue;
        for (uint64_t i = first; i < first + count; i++)
            add(harvest, pages, i, harvest->of_kvm[i]);
    }
    return true;
}

static void collect_log(struct harvest *harvest, struct dirty_pages *pages,
                        const struct guest_ram_region *region)
{
    uint64_t *logged = (uint64_t *)(void *)pages->log.bits;
    uint64_t first = region->address / WORD_COVERS, end = first + words_of(region);
    for (uint64_t i = first; (i = dirty_pages_skip_clean(pages->log.groups, i, end)) < end; i++) {
        if (__atomic_load_n(&logged[i], __ATOMIC_SEQ_CST) != 0)
            add(harvest, pages, region->offset / WORD_COVERS + i - first,
                __atomic_exchange_n(&logged[i], 0, __ATOMIC_SEQ_CST));
    }
}

bool harvest_peek(struct harvest *harvest, struct dirty_pages *pages, bool is_logged_elsewhere)
{
    const struct guest_ram *ram = harvest->ram;
    struct kvm_machine_slot slots[KVM_MACHINE_SLOTS_MAX];
    unsigned count = kvm_machine_list_slots(ram, slots);
    dirty_rings_peek(&harvest->rings, ram);
    if (is_logged_elsewhere)
        dirty_pages_mark_log(pages, true);
    for (const struct kvm_machine_slot *slot = slots; slot < slots + count; slot++) {
        if (!harvest->rings.are_in_use && !collect_bitmap(harvest, pages, slot))
            return false;
        collect_log(harvest, pages, &slot->memory);
    }
    dirty_pages_mark_log(pages, false);
    for (uint64_t i = 0; i < words_of(&ram->video); i++) {
        add(harvest, pages, ram->video.offset / WORD_COVERS + i, ram->video_written[i]);
        ram->video_written[i] = 0;
    }
    errno = EOVERFLOW;
    return !harvest->rings.have_lost_pages;
}

bool harvest_collect(struct harvest *harvest, struct dirty_pages *pages, bool is_logged_elsewhere)
{
    return dirty_rings_empty(&harvest->rings, harvest->ram, harvest->machine, 0,
                             harvest->rings.count) &&
           harvest_peek(harvest, pages, is_logged_elsewhere);
}

// --- protecting ----------------------------------------------------------------------------------

// With one call, from the first page to the last, because each call flushes the vCPUs' TLBs.
static bool protect_slot(struct harvest *harvest, const struct dirty_pages *pages,
                         const struct kvm_machine_slot *slot, bool keeps_hot_pages)
{
    uint64_t base = slot->memory.offset / WORD_COVERS, end = base + words_of(&slot->memory);
    uint64_t first = end, last = 0;
    for (uint64_t i = base; (i = dirty_pages_skip_clean(pages->groups, i, end)) < end; i++) {
        uint64_t *bits = &harvest->of_kvm[i];
        if (*bits != 0 && keeps_hot_pages)
            *bits = hot_pages_sift(&harvest->hot[i], i, harvest->epoch, *bits);
        if (*bits != 0) {
            first = MIN(first, i);
            last = i;
        }
    }
    if (first == end)
        return true;
    uint64_t first_page = (first - base) * WORD_BITS;
    uint64_t end_page = MIN((last + 1 - base) * WORD_BITS, slot->memory.length / PAGE);
    struct kvm_clear_dirty_log wish = {.slot = slot->number,
                                       .first_page = first_page,
                                       .num_pages = (uint32_t)(end_page - first_page),
                                       .dirty_bitmap = harvest->of_kvm + first};
    return ioctl(harvest->machine, KVM_CLEAR_DIRTY_LOG, &wish) == 0;
}

bool harvest_protect(struct harvest *harvest, const struct dirty_pages *pages, bool keeps_hot_pages)
{
    struct kvm_machine_slot slots[KVM_MACHINE_SLOTS_MAX];
    if (harvest->hot == NULL)
        return true;
    harvest->epoch++;
    for (unsigned i = kvm_machine_list_slots(harvest->ram, slots); i-- > 0;) {
        if (!protect_slot(harvest, pages, &slots[i], keeps_hot_pages))
            return false;
    }
    return true;
}

// --- life ----------------------------------------------------------------------------------------

static bool set_manual(int machine, bool is_manual)
{
    struct kvm_enable_cap wish = {.cap = KVM_CAP_MANUAL_DIRTY_LOG_PROTECT2,
                                  .args = {is_manual ? KVM_DIRTY_LOG_MANUAL_PROTECT_ENABLE : 0}};
    return ioctl(machine, KVM_ENABLE_CAP, &wish) == 0;
}

void harvest_begin_epochs(struct harvest *harvest, const struct dirty_pages *pages)
{
    if (!harvest->rings.are_in_use && set_manual(harvest->machine, true))
        harvest->hot = memory_new(pages->word_count * sizeof(*harvest->hot));
}

void harvest_end_epochs(struct harvest *harvest)
{
    CHECK(harvest->hot == NULL || set_manual(harvest->machine, false));
    free(harvest->hot);
    harvest->hot = NULL;
}

void harvest_end(struct harvest *harvest)
{
    harvest_end_epochs(harvest);
    free(harvest->of_kvm);
    harvest->of_kvm = NULL;
    harvest->rings.have_lost_pages = false;
}

// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/engine/native/machine/dirty_pages.h"

#include <errno.h>
#include <linux/kvm.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "hypervisor/engine/native/machine/kvm_machine.h"

enum { WORD_BITS = 64, WORD_COVERS = WORD_BITS * GUEST_RAM_PAGE_BYTES };

// Gaps between regions are less than the first 4 GiB. Others map the log alone: so whole pages.
static uint64_t log_bytes_of(uint64_t memory_bytes)
{
    uint64_t bytes = (memory_bytes + GUEST_RAM_HIGH_BEGIN) / WORD_COVERS * sizeof(uint64_t);
    return (bytes / GUEST_RAM_PAGE_BYTES + 1) * GUEST_RAM_PAGE_BYTES;
}

int dirty_pages_make(uint64_t memory_bytes)
{
    int file = memfd_create("dirty pages", MFD_CLOEXEC);
    if (file < 0 || ftruncate(file, (off_t)(2 * log_bytes_of(memory_bytes))) == 0)
        return file;
    close(file);
    return -1;
}

bool dirty_pages_map(struct dirty_pages *pages, int file, uint64_t memory_bytes)
{
    uint64_t bytes = log_bytes_of(memory_bytes);
    uint8_t *both = mmap(NULL, 2 * bytes, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (both == MAP_FAILED) {
        close(file);
        return false;
    }
    *pages = (struct dirty_pages){
        {both, bytes, file}, (void *)(both + bytes), memory_bytes / WORD_COVERS};
    return true;
}

void dirty_pages_unmap(struct dirty_pages *pages)
{
    if (pages->words == NULL)
        return;
    munmap(pages->log.bits, 2 * pages->log.bytes);
    close(pages->log.file);
    *pages = (struct dirty_pages){.words = NULL};
}

// A guest waits for a checkpoint's harvest, so the many words that are zero are not exchanged.
static uint64_t take_word(uint64_t *word)
{
    return __atomic_load_n(word, __ATOMIC_SEQ_CST) != 0
               ? __atomic_exchange_n(word, 0, __ATOMIC_SEQ_CST)
               : 0;
}

static bool protect_cold(struct hot_pages *hot, int machine, const struct kvm_machine_slot *slot,
                         uint64_t *of_kvm)
{
    const struct guest_ram_region *region = &slot->memory;
    struct kvm_clear_dirty_log wish = {.slot = slot->number,
                                       .num_pages =
                                           (uint32_t)(region->length / GUEST_RAM_PAGE_BYTES),
                                       .dirty_bitmap = of_kvm};
    uint64_t any = 0;
    for (uint64_t i = 0; i * WORD_COVERS < region->length; i++) {
        of_kvm[i] = hot_pages_sift(hot, region->offset / WORD_COVERS + i, of_kvm[i]);
        any |= of_kvm[i];
    }
    return any == 0 || ioctl(machine, KVM_CLEAR_DIRTY_LOG, &wish) == 0;
}

bool dirty_pages_harvest(struct dirty_pages *pages, int machine, const struct guest_ram *ram,
                         struct hot_pages *hot)
{
    CLEANUP_FREE uint64_t *of_kvm = memory_resize(NULL, pages->word_count, sizeof(uint64_t));
    struct kvm_machine_slot slots[KVM_MACHINE_SLOTS_MAX];
    unsigned count = kvm_machine_list_slots(ram, slots);
    for (const struct kvm_machine_slot *slot = slots; slot < slots + count; slot++) {
        const struct guest_ram_region *region = &slot->memory;
        uint64_t *logged = (uint64_t *)(void *)pages->log.bits + region->address / WORD_COVERS;
        uint64_t *dirty = pages->words + region->offset / WORD_COVERS;
        struct kvm_dirty_log wish = {.slot = slot->number, .dirty_bitmap = of_kvm};
        if (ioctl(machine, KVM_GET_DIRTY_LOG, &wish) != 0)
            return false;
        for (uint64_t i = 0; i * WORD_COVERS < region->length; i++)
            dirty[i] |= of_kvm[i] | take_word(&logged[i]);
        if (hot->were_dirty != NULL && !protect_cold(hot, machine, slot, of_kvm))
            return false;
    }
    hot->epoch++;
    for (uint64_t i = 0; i < ram->video.length / WORD_COVERS; i++) {
        pages->words[ram->video.offset / WORD_COVERS + i] |= ram->video_written[i];
        ram->video_written[i] = 0;
    }
    return true;
}

void dirty_pages_add(struct dirty_pages *pages, uint64_t page)
{
    pages->words[page / WORD_BITS] |= UINT64_C(1) << page % WORD_BITS;
}

uint64_t dirty_pages_bytes(const struct dirty_pages *pages)
{
    uint64_t count = 0;
    for (uint64_t i = 0; i < pages->word_count; i++)
        count += (uint64_t)__builtin_popcountll(pages->words[i]);
    return count * GUEST_RAM_PAGE_BYTES;
}

bool dirty_pages_take(struct dirty_pages *pages, uint64_t *page)
{
    for (uint64_t i = *page / WORD_BITS; i < pages->word_count; i++) {
        uint64_t word = pages->words[i];
        if (word == 0)
            continue;
        pages->words[i] = word & (word - 1);
        *page = i * WORD_BITS + (uint64_t)__builtin_ctzll(word);
        return true;
    }
    return false;
}

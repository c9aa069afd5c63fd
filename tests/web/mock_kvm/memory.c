// SPDX-License-Identifier: Apache-2.0
#include "tests/web/mock_kvm/memory.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/host/clock.h"
#include "base/memory.h"
#include "tests/web/mock_kvm/guest.h"

enum { SLOTS_MAX = 32, PAGE = 4096, RESERVED_ENTRIES = 64, BURST_ENTRIES = 1000 };

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
    struct kvm_userspace_memory_region slots[SLOTS_MAX];
    uint64_t *writable[SLOTS_MAX]; // a bit for each page; NULL: the slot is not logged
    bool is_manual;
    struct kvm_dirty_gfn *ring;
    uint32_t ring_size, pushed, reset;
    uint64_t due_count, due_ms;
} kernel;

static size_t bitmap_bytes(uint32_t slot)
{
    return (kernel.slots[slot].memory_size / PAGE + 63) / 64 * sizeof(uint64_t);
}

static void set_slot(const struct kvm_userspace_memory_region *slot)
{
    uint64_t **writable = &kernel.writable[slot->slot];
    kernel.slots[slot->slot] = *slot;
    if ((slot->flags & KVM_MEM_LOG_DIRTY_PAGES) == 0 || slot->memory_size == 0) {
        free(*writable);
        *writable = NULL;
    } else if (*writable == NULL) {
        *writable = memory_new(bitmap_bytes(slot->slot));
    }
}

static void enable(const struct kvm_enable_cap *wish)
{
    if (wish->cap == KVM_CAP_MANUAL_DIRTY_LOG_PROTECT2)
        kernel.is_manual = wish->args[0] != 0;
    if (wish->cap == KVM_CAP_DIRTY_LOG_RING) {
        CHECK(kernel.ring == NULL);
        kernel.ring_size = (uint32_t)(wish->args[0] / sizeof(*kernel.ring));
    }
}

static void get_log(const struct kvm_dirty_log *log)
{
    CHECK(kernel.ring_size == 0);
    memcpy(log->dirty_bitmap, kernel.writable[log->slot], bitmap_bytes(log->slot));
    if (!kernel.is_manual)
        memset(kernel.writable[log->slot], 0, bitmap_bytes(log->slot));
}

static void clear_log(const struct kvm_clear_dirty_log *log)
{
    uint64_t end = log->first_page + log->num_pages,
             count = kernel.slots[log->slot].memory_size / PAGE;
    CHECK(log->first_page % 64 == 0 && end <= count && (end % 64 == 0 || end == count));
    for (uint64_t i = 0; i * 64 < log->num_pages; i++)
        kernel.writable[log->slot][log->first_page / 64 + i] &=
            ~((const uint64_t *)log->dirty_bitmap)[i];
}

static void reset_ring(void)
{
    for (struct kvm_dirty_gfn *entry;
         (entry = &kernel.ring[kernel.reset % kernel.ring_size])->flags == KVM_DIRTY_GFN_F_RESET;
         kernel.reset++) {
        entry->flags = 0;
        if (kernel.writable[0] != NULL)
            kernel.writable[0][entry->offset / 64] &= ~(UINT64_C(1) << entry->offset % 64);
    }
}

bool memory_answer(unsigned long request, void *argument)
{
    bool is_meant = true;
    pthread_mutex_lock(&lock);
    if (request == KVM_SET_USER_MEMORY_REGION)
        set_slot(argument);
    else if (request == KVM_ENABLE_CAP)
        enable(argument);
    else if (request == KVM_GET_DIRTY_LOG)
        get_log(argument);
    else if (request == KVM_CLEAR_DIRTY_LOG)
        clear_log(argument);
    else if (request == KVM_RESET_DIRTY_RINGS)
        reset_ring();
    else
        is_meant = false;
    pthread_mutex_unlock(&lock);
    return is_meant;
}

void memory_set_vcpu(struct kvm_run *run)
{
    kernel.ring = (void *)((uint8_t *)run + (size_t)KVM_DIRTY_LOG_PAGE_OFFSET * PAGE);
}

// --- the guest -----------------------------------------------------------------------------------

void *memory_at(uint64_t address)
{
    // NOLINTNEXTLINE(performance-no-int-to-ptr): KVM's interface
    return (uint8_t *)(uintptr_t)kernel.slots[0].userspace_addr + address -
           kernel.slots[0].guest_phys_addr;
}

void memory_fill(void)
{
    enum { FIRST = 16 << 20, BYTES = 16 << 20 };
    memset(memory_at(kernel.slots[0].guest_phys_addr + FIRST), 'x', BYTES);
}

// As KVM, it overwrites the oldest entry of a full ring.
static void push(uint64_t page)
{
    struct kvm_dirty_gfn *entry = &kernel.ring[kernel.pushed++ % kernel.ring_size];
    entry->offset = page;
    __atomic_store_n(&entry->flags, KVM_DIRTY_GFN_F_DIRTY, __ATOMIC_RELEASE);
}

// Whether the write is a fault.
static bool log_write(uint64_t address)
{
    uint64_t page = (address - kernel.slots[0].guest_phys_addr) / PAGE;
    if (kernel.writable[0] == NULL || (kernel.writable[0][page / 64] >> page % 64 & 1) != 0)
        return false;
    kernel.writable[0][page / 64] |= UINT64_C(1) << page % 64;
    if (kernel.ring_size > 0)
        push(page);
    return true;
}

void memory_mark(uint64_t address, uint64_t bytes)
{
    pthread_mutex_lock(&lock);
    for (uint64_t at = 0; at < bytes; at += PAGE)
        log_write(address + at);
    pthread_mutex_unlock(&lock);
}

// False: the ring is full.
static bool write_page(struct memory_load *load)
{
    if (kernel.ring_size > 0 && kernel.pushed - kernel.reset >= kernel.ring_size - RESERVED_ENTRIES)
        return false;
    uint64_t address = MEMORY_WRITTEN_AT + load->written_count % MAX(load->range_pages, 1) * PAGE;
    uint64_t *words = memory_at(address);
    size_t count = (words[PAGE / sizeof(*words) - 1] == 0 ? PAGE : MIN(load->changed_bytes, PAGE)) /
                   sizeof(*words);
    log_write(MEMORY_LOAD_AT);
    load->fault_count += log_write(address);
    for (unsigned i = 0; i < BURST_ENTRIES && load->burst_count > 0 && kernel.ring_size > 0; i++)
        push((address - kernel.slots[0].guest_phys_addr) / PAGE);
    load->burst_count -= load->burst_count > 0;
    uint64_t value = ++load->written_count % 13 != 0 ? load->written_count : 0;
    for (size_t i = 0; i < count; i++)
        words[i] = value;
    return true;
}

bool memory_write(struct kvm_run *run)
{
    struct memory_load *load = memory_at(MEMORY_LOAD_AT);
    uint64_t now_ms = clock_now_ms(CLOCK_MONOTONIC);
    if (now_ms >= kernel.due_ms) {
        kernel.due_count = load->magic == MEMORY_LOAD_MAGIC ? load->step_pages : 0;
        kernel.due_ms = now_ms + GUEST_IDLE_MS;
    }
    for (; kernel.due_count > 0 && !__atomic_load_n(&run->immediate_exit, __ATOMIC_SEQ_CST);
         kernel.due_count--) {
        pthread_mutex_lock(&lock);
        bool has_room = write_page(load);
        pthread_mutex_unlock(&lock);
        if (!has_room) {
            run->exit_reason = KVM_EXIT_DIRTY_RING_FULL;
            return true;
        }
    }
    return false;
}

// SPDX-License-Identifier: Apache-2.0
// The memory slots of the KVM mock, with both kinds of dirty log, and the guest's writes to them.
//
// A test makes the guest write by putting a struct memory_load at MEMORY_LOAD_AT, through the
// memfd.
#pragma once

#include <linux/kvm.h>
#include <stdbool.h>
#include <stdint.h>

enum { MEMORY_LOAD_AT = 15 << 20, MEMORY_WRITTEN_AT = 40 << 20, MEMORY_LOAD_MAGIC = 0x10ad };

// Every GUEST_IDLE_MS it writes to the next `step_pages` of `range_pages` from MEMORY_WRITTEN_AT
// on, which must end below 3 GiB. It fills a page at first, and later changes `changed_bytes` of
// it.
// Every 13th write is of zeroes.
struct memory_load {
    uint64_t magic; // MEMORY_LOAD_MAGIC, or this is other data
    uint64_t step_pages, range_pages, changed_bytes;
    uint64_t written_count, fault_count; // the guest's
    uint64_t burst_count; // so many of its next writes are emulated string instructions
};

// False: it is no request about memory.
bool memory_answer(unsigned long request, void *argument);
// Of the vCPU that runs the guest, which is mapped with MEMORY_VCPU_BYTES.
enum { MEMORY_VCPU_BYTES = (KVM_DIRTY_LOG_PAGE_OFFSET << 12) + (1 << 20) };
void memory_set_vcpu(struct kvm_run *run);

void *memory_at(uint64_t address);
// The guest has written there.
void memory_mark(uint64_t address, uint64_t bytes);
// A migration skips pages of zeros, and would have nothing to copy.
void memory_fill(void);
// Does the writes that are due. True: the dirty ring is full, and `run` has that exit.
bool memory_write(struct kvm_run *run);

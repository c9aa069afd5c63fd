// SPDX-License-Identifier: Apache-2.0
#include "tests/web/mock_kvm/errands.h"

#include <string.h>

#include "tests/web/mock_kvm/guest.h"
#include "tests/web/mock_kvm/memory.h"

bool errands_step(struct kvm_run *run)
{
    struct errands *errands = memory_at(ERRANDS_AT);
    if (errands->magic != ERRANDS_MAGIC ||
        __atomic_load_n(&errands->asked_count, __ATOMIC_ACQUIRE) == errands->done_count)
        return false;
    const struct errand next = errands->ring[errands->done_count++ % ERRANDS_MAX];
    memory_mark(ERRANDS_AT, ERRANDS_BYTES);
    if (next.address <= UINT16_MAX) {
        run->exit_reason = KVM_EXIT_IO;
        run->io = (typeof(run->io)){KVM_EXIT_IO_OUT, (uint8_t)next.bytes, (uint16_t)next.address, 1,
                                    GUEST_PORT_DATA_OFFSET};
        memcpy((uint8_t *)run + GUEST_PORT_DATA_OFFSET, &next.value, sizeof(next.value));
    } else {
        run->exit_reason = KVM_EXIT_MMIO;
        run->mmio =
            (typeof(run->mmio)){next.address, .len = (uint32_t)next.bytes, .is_write = true};
        memcpy(run->mmio.data, &next.value, sizeof(next.value));
    }
    return true;
}

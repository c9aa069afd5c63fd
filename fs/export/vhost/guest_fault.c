// SPDX-License-Identifier: Apache-2.0
#include "fs/export/vhost/guest_fault.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/mman.h>

// QEMU shares about five regions for each disk. The kernel allows a process 65,530 mappings by
// default, and an export needs three more.
enum { MAPPINGS_MAX = 32768 };

// A handler is told nothing but the signal: what it may mend stands here, for the whole process.
static struct {
    _Atomic uintptr_t base; // 0: unused; written last
    _Atomic size_t length, page_bytes;
} mappings[MAPPINGS_MAX];

// The size of the pages of the mapping that holds the address; 0: it is none of ours.
static size_t page_bytes_at(uintptr_t address)
{
    for (unsigned i = 0; i < MAPPINGS_MAX; i++) {
        uintptr_t base = atomic_load(&mappings[i].base);
        if (base > 1 && address - base < atomic_load(&mappings[i].length))
            return atomic_load(&mappings[i].page_bytes);
    }
    return 0;
}

static void on_fault(int number, siginfo_t *info, void *context)
{
    int kept_errno = errno;
    uintptr_t address = (uintptr_t)info->si_addr;
    size_t page_bytes = page_bytes_at(address);
    (void)context;
    // Not a guest's: the access is tried again, and ends the process as ever.
    if (page_bytes == 0 ||
        mmap((void *)(address / page_bytes * page_bytes), page_bytes, PROT_READ | PROT_WRITE,
             MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1, 0) == MAP_FAILED)
        signal(number, SIG_DFL);
    errno = kept_errno;
}

int guest_fault_catch(void)
{
    struct sigaction action = {.sa_sigaction = on_fault, .sa_flags = SA_SIGINFO};
    return sigaction(SIGBUS, &action, NULL) == 0 ? 0 : -errno;
}

bool guest_fault_note(void *base, size_t length, size_t page_bytes)
{
    for (unsigned i = 0; i < MAPPINGS_MAX; i++) {
        uintptr_t unused = 0;
        if (!atomic_compare_exchange_strong(&mappings[i].base, &unused, 1)) // taken, not there yet
            continue;
        atomic_store(&mappings[i].length, length);
        atomic_store(&mappings[i].page_bytes, page_bytes);
        atomic_store(&mappings[i].base, (uintptr_t)base);
        return true;
    }
    return false;
}

void guest_fault_forget(void *base)
{
    for (unsigned i = 0; i < MAPPINGS_MAX; i++) {
        if (atomic_load(&mappings[i].base) == (uintptr_t)base) {
            atomic_store(&mappings[i].base, 0);
            return;
        }
    }
}

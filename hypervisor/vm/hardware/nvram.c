// SPDX-License-Identifier: Apache-2.0
#include "hypervisor/vm/hardware/nvram.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/check.h"

// Sealed, so that a VM process cannot make its supervisor fault.
int nvram_create(void)
{
    int file = memfd_create("nvram", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (file < 0 || (ftruncate(file, sizeof(struct nvram)) == 0 &&
                     fcntl(file, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) == 0))
        return file;
    int error = errno;
    close(file);
    errno = error;
    return -1;
}

struct nvram *nvram_map(int file)
{
    struct nvram *nvram = mmap(NULL, sizeof(*nvram), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (nvram == MAP_FAILED)
        return NULL;
    madvise(nvram, sizeof(*nvram), MADV_DONTFORK);
    return nvram;
}

void nvram_unmap(struct nvram *nvram)
{
    if (nvram != NULL)
        munmap(nvram, sizeof(*nvram));
}

uint8_t *nvram_bytes(struct nvram *nvram, uint32_t *length)
{
    uint32_t current = nvram->current % 2;
    uint32_t claimed = __atomic_load_n(&nvram->lengths[current], __ATOMIC_RELAXED);
    *length = claimed < NVRAM_BYTES_MAX ? claimed : NVRAM_BYTES_MAX;
    return nvram->copies[current];
}

bool nvram_is_saved(const struct nvram *nvram)
{
    return nvram->version == nvram->saved_version;
}

void nvram_begin_change(struct nvram *nvram)
{
    nvram->version++;
}

bool nvram_end_change(struct nvram *nvram)
{
    nvram->version++;
    return !atomic_exchange(&nvram->is_reported, true);
}

bool nvram_replace(struct nvram *nvram, const uint8_t *bytes, uint32_t length)
{
    uint32_t present_length, next = (nvram->current + 1) % 2;
    const uint8_t *present = nvram_bytes(nvram, &present_length);
    CHECK(length <= NVRAM_BYTES_MAX);
    if (length == present_length && memcmp(bytes, present, length) == 0)
        return false;
    nvram_begin_change(nvram);
    memcpy(nvram->copies[next], bytes, length);
    nvram->lengths[next] = length;
    nvram->current = next;
    return nvram_end_change(nvram);
}

// With an unchanged version, at most one change has overlapped the copying: a programmed byte, an
// erase, which a power failure can interrupt too, or a replacement, which writes the other copy.
bool nvram_capture(struct nvram *nvram, uint8_t *bytes, uint32_t *length)
{
    uint64_t version = nvram->version;
    const uint8_t *present = nvram_bytes(nvram, length);
    memcpy(bytes, present, *length);
    return atomic_fetch_add(&nvram->version, 0) == version; // ordered behind the copying
}

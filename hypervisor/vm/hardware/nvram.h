// SPDX-License-Identifier: Apache-2.0
// What a device keeps without power: the UEFI variables, or the permanent state of a TPM. It is a
// memfd of the supervisor. The VM process changes it, and the supervisor copies it to a file in the
// VM's directory (hypervisor/keeper/keeper_nvram.h). So it outlasts a reset, and no vCPU ever waits
// for the volume.
//
// Whenever the VM process is killed, the contents are what a power failure could leave.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum nvram_kind { NVRAM_UEFI, NVRAM_TPM, NVRAM_KINDS };

enum { NVRAM_BYTES_MAX = 1 << 20, TPM_BLOB_BYTES_MAX = 256 << 10 };

// The supervisor trusts none of this.
struct nvram {
    _Atomic uint64_t version;       // grows before and after each change
    _Atomic uint64_t saved_version; // that the file has
    atomic_bool is_reported;        // the supervisor has been told of an unsaved change
    atomic_bool is_being_saved;     // the supervisor may be writing the file
    _Atomic uint32_t current;       // which copy counts
    uint32_t lengths[2];
    _Alignas(4096) uint8_t copies[2][NVRAM_BYTES_MAX];
};

// An empty one: its descriptor, or -1 and errno.
int nvram_create(void);
// NULL and errno. A child of the process does not inherit the mapping.
struct nvram *nvram_map(int file);
void nvram_unmap(struct nvram *nvram); // NULL is ignored

// The contents.
uint8_t *nvram_bytes(struct nvram *nvram, uint32_t *length);
bool nvram_is_saved(const struct nvram *nvram);

// Around a change in place. True at the end: the caller must report it to the supervisor.
void nvram_begin_change(struct nvram *nvram);
bool nvram_end_change(struct nvram *nvram);
// A change that is atomic. `length` is at most NVRAM_BYTES_MAX. Returns as nvram_end_change, and
// false if the contents are these already.
bool nvram_replace(struct nvram *nvram, const uint8_t *bytes, uint32_t length);

// Copies the contents of one moment into `bytes`, which has room for NVRAM_BYTES_MAX, from any
// process. False: they have changed meanwhile.
bool nvram_capture(struct nvram *nvram, uint8_t *bytes, uint32_t *length);

// SPDX-License-Identifier: Apache-2.0
// The write caches of all of a VM's disks (hypervisor/engine/native/devices/cache). They are in use
// from the closing of the output gate, or from a take-over, until the gate is open and they are
// empty. No move begins before that.
//
// For the machine's own thread, under the lock of the devices.
#pragma once

#include "hypervisor/engine/native/devices/cache/cache_image.h"
#include "hypervisor/vm/hardware/machine_options.h"

struct machine;

struct machine_caches {
    struct cache_image images[MACHINE_DISKS_MAX]; // by slot
    bool are_in_use;
    uint64_t drain_until_ms; // of CLOCK_MONOTONIC; 0: they do not drain
    unsigned failed_drains;
};

// For both, the devices rest. False with errno.
bool machine_caches_begin(struct machine *machine, bool are_replicated);
// On a standby that has loaded its state. `file` is its checkpoint.h.
bool machine_caches_adopt(struct machine *machine, int file);

// Whether a change is only in a cache.
bool machine_caches_have_changes(const struct machine_caches *caches);
// Why they may stay in use for long; or NULL.
const char *machine_caches_find_hindrance(const struct machine *machine);
// With an open gate, now and then until it returns true. The devices must then rest for
// machine_caches_end.
bool machine_caches_drain(struct machine *machine);
void machine_caches_end(struct machine *machine);

// SPDX-License-Identifier: Apache-2.0
// How the worker gets at the LUNs of its volume behind the first one (fs/admin/volume_luns.h):
//
//   the helper finds it ─► opened ─► on the guard's page ─► slot lock, key ─► part of the device
//
// On the core's thread; what may block is done by a thread of its own.
#pragma once

#include "base/block/device_stack.h"
#include "fs/admin/volume_luns.h"

struct block_device;
struct cluster;
struct environment;
struct solo;
struct worker_context;
struct worker_stamps;
struct write_barrier;

struct worker_luns {
    struct lun_access access; // first; for struct volume_config
    struct environment *environment;
    const struct worker_context *context;
    struct block_device *device, *gated, *recovery;
    struct write_barrier *barrier; // covers each of them
    struct worker_stamps *stamps;  // uses their descriptors; may be NULL
    // Once the mount has joined, one of them, or none.
    struct cluster *cluster;
    struct solo *solo;
    // Of all LUNs that were there when the mount joined: how long an I/O may take, whether an
    // expired lease proves anything, and whether each is a LUN as a whole.
    struct device_timeouts timeouts;
    bool allows_lease;
    bool are_luns;
    bool has_joined;
};

// With `environment`, `context` and the devices set.
void worker_luns_init(struct worker_luns *luns);
// From now on LUNs join a mount whose leases are what they are: a slower one is refused.
void worker_luns_joined(struct worker_luns *luns, struct cluster *cluster, struct solo *solo);

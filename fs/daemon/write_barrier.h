// SPDX-License-Identifier: Apache-2.0
// Lets a worker outlive its lease (rule 47). A thread that has passed the lease check may submit
// its write at any later time, so the guard kills a worker whose lease expires. The barrier makes
// that unnecessary: it replaces each LUN descriptor with a read-only one, and such a write gets
// EBADF.
//
//   0.0   last acknowledged heartbeat; lease until 5.0
//   4.0   the gate closes, the descriptors become read-only
//         from now on the barrier tells the guard every few milliseconds that it stands
//   4.5   the guard would kill the worker; it does if the process is stopped
//   60.0  the lease is renewed: the descriptors become writable, the gate opens
//
// Writes that the kernel already has are bounded by io_max, as they are after a kill. The heartbeat
// has a descriptor of its own. The barrier has its own real-time thread, because the heartbeat's
// thread is blocked in the LUN when it is needed.
#pragma once

#include <stdint.h>

struct gate;
struct write_barrier;

// Starts the thread. `gate` outlives the barrier. 0 and *barrier, or -errno.
int write_barrier_start(struct gate *gate, uint64_t lease_ns, struct write_barrier **barrier);
// Descriptors that are read-only at this moment stay so. NULL is allowed.
void write_barrier_stop(struct write_barrier *barrier);

// Covers one more open LUN: 0 or -errno. It opens the LUN, which may block. Any thread.
int write_barrier_add(struct write_barrier *barrier, int descriptor);
// Before a descriptor is closed. Does nothing for one that was not added. Any thread.
void write_barrier_remove(struct write_barrier *barrier, int descriptor);

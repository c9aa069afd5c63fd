// SPDX-License-Identifier: Apache-2.0
// What the hosts share on the volumes, with or without Pacemaker:
//
//   VOLUME/.lunvm/maintenance/HOST   that host takes no VM; on every volume
//                 placement.lock     held while a command decides where VMs go; on the first volume
//                 rebalance.lock     held while migrations of a plan are made
#pragma once

#include <stdbool.h>

struct paths;
struct text;
struct vm;

// The mount points of this host's volumes, sorted.
void shared_volumes(struct paths *volumes);

// `host` is a name of corosync's node list. All return false with a sentence in `why`.
bool maintenance_set(const char *host, bool is_in, struct text *why);
bool maintenance_is_set(const char *host);
// Whether this host may start or receive the VM. Touches only the VM's volume.
bool maintenance_admits(const struct vm *vm, struct text *why);

// A descriptor that holds the lock, which a child process does not inherit, or -1 with a sentence
// in `why`. The first one waits; the second sets errno to EAGAIN if the lock is held.
int shared_lock_placement(struct text *why);
int shared_lock_rebalance(struct text *why);

// SPDX-License-Identifier: Apache-2.0
// What the hosts share on the volumes, with or without Pacemaker:
//
//   VOLUME/.lunvm/maintenance/HOST   that host takes no VM; on every volume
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

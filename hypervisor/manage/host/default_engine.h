// SPDX-License-Identifier: Apache-2.0
// The engine that new VMs of a volume get. VOLUME/.lunvm/engine has its name, and is replaced as a
// whole. Without the file it depends on the hosts (hypervisor/manage/cluster/host_kvm.h).
#pragma once

#include "hypervisor/vm/hardware/hardware.h"

struct text;

// False with one sentence in `why`. Without the file, `engine` stays as it is and `is_set` is
// false.
bool default_engine_read(const char *volume, enum hardware_engine *engine, bool *is_set,
                         struct text *why);
bool default_engine_write(const char *volume, enum hardware_engine engine, struct text *why);

// Whether this host has KVM, also if the caller may not use it.
bool default_engine_host_has_kvm(void);

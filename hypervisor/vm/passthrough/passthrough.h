// SPDX-License-Identifier: Apache-2.0
// Which VM has a device of this host. The process that runs a VM locks a file in
// /run/lunvm/.devices for each IOMMU group and USB port, so two names for one device do not get it
// twice.
//
// What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/vm/hardware/machine_options.h"
#include "hypervisor/vm/passthrough/host_device.h"

struct device_holder {
    uint8_t uuid[HARDWARE_UUID_BYTES];
    char name[256];
};

// False, without a sentence: the device is free. Not for a process that has taken devices.
bool passthrough_find_holder(const struct host_device *device, struct device_holder *holder);
// Whether the VM could start here, or has its devices already. Changes nothing.
bool passthrough_check(const struct machine_options *machine, struct text *why);
// They are ready and this process's until it ends; its children do not hold them.
bool passthrough_take(const struct machine_options *machine,
                      struct host_device devices[HARDWARE_PASSED_MAX], struct text *why);

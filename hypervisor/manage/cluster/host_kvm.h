// SPDX-License-Identifier: Apache-2.0
// Whether the compact engine can run anywhere. If not, new VMs get QEMU by default.
#pragma once

#include <stdbool.h>

// The others are asked only if this host lacks KVM. One that does not tell counts as without it,
// because a VM on QEMU starts in either case. With LUNVM_ASSUME_KVM=1 it is always true.
bool host_kvm_is_anywhere(void);

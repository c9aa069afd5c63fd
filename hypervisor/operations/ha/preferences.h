// SPDX-License-Identifier: Apache-2.0
// Live-migrates protected VMs to where more of their preferences hold. What returns false has put
// one sentence into `why`; each migration that has failed is told as a cause.
#pragma once

#include "hypervisor/errors/remarks.h"

struct text;

// After a command that has changed a preference, or has opened a host.
bool preferences_follow(const struct remarks *remarks, struct text *why);
// For the service: only the VMs of this host that have not moved lately. It reads no VM unless
// Pacemaker's configuration shows a better host.
bool preferences_tend(const struct remarks *remarks, struct text *why);

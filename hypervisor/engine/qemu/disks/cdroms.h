// SPDX-License-Identifier: Apache-2.0
// The CD-ROM drives of a guest on QEMU, at the first ports of the chipset's AHCI controller. A
// medium is a read-only export, which any number of hosts can have, so a move hands nothing over.
#pragma once

#include "hypervisor/engine/qemu/control/driver.h"

extern const struct part cdroms_part;

// SPDX-License-Identifier: Apache-2.0
// The disk controllers that QEMU emulates. Each has one disk, so that a disk is one slot on any
// bus.
#pragma once

#include "hypervisor/engine/qemu/disks/drive.h"

// `bus` is not virtio. AHCI only before the start, with the number of AHCI disks before it as
// `rank`.
void controller_add(struct assembly *assembly, unsigned slot, enum hardware_bus bus, unsigned rank,
                    const struct drive *drive, const struct hardware *hardware);
// Whether QEMU lets its disk change in size.
bool controller_can_grow(enum hardware_bus bus);

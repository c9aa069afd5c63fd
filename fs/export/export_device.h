// SPDX-License-Identifier: Apache-2.0
// A block device of this node as an exported disk: a LUN that a machine has for itself, and no file
// of the volume. Lanes serve it as they serve a file that is allocated from end to end; what would
// make them wait is done by threads of its own, and never by the core:
//
//   lane ─ whole sectors ──────────────────► libaio
//        ─ flushes, unaligned buffers ─────► thread 0 ─► lane
//        ─ discards, zeros ────────────────► thread 1 ─► lane
//
// It has no claim and no gate: other nodes are kept off by whoever zones the LUN, and a node that
// is cut off from the volume still has it. Of a foreign disk thread 0 has every request.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/export/export_format.h"

struct export_core;
struct export_device;
struct export_disk;

struct export_device_wish {
    const char *path;
    bool is_read_only;
    bool is_resumed;     // a machine has it already, and may have put anything there
    uint64_t sequence;   // ... of this disk, not of another one that has got its name
    const char *changes; // not NULL: it is a foreign disk (export_foreign.h), and this its map
    enum export_format format; // of that
};

// Opens it, for this process alone. 0; -EBUSY: it is mounted or in use, or holds a lunfs volume;
// -ESTALE: it is another disk now; errors of open(2); *why may get a sentence. On the core's
// thread; waits, while the device may stand still.
int export_device_open(const struct export_core *core, const struct export_device_wish *wish,
                       struct export_device **out, const char **why);
// No request is under way. Waits, too.
void export_device_close(struct export_device *device);

// The kernel's number of the disk, which it never uses twice; 0: it has none.
uint64_t export_device_sequence(const struct export_device *device);
// Makes `disk`, which stands in a struct export_served, the device's.
void export_device_serve(struct export_device *device, struct export_disk *disk);
// The disk gets larger, as the device did. 0; -ENOSPC: it has not so many bytes.
int export_device_grow(struct export_device *device, uint64_t size_bytes);

// SPDX-License-Identifier: Apache-2.0
// More nodes than mkfs.lunfs planned for: slots that stand inside of allocation groups, each with
// its journal behind it (docs/internals/volumes.md).
//
//   file without a name ─► space for all ─► their blocks and journals, durable ─► superblock ─►
//   file closed: its end gives back what the superblock does not name (allocator_free)
//
// Until the superblock is written the space is an orphan's, and comes back with it. From then on it
// is the slots', whoever ends the file.
#pragma once

#include <stdint.h>

struct text;
struct volume;

// The volume has `slot_count` slots, or more, when it returns 0. -EINVAL: more than
// FORMAT_SLOT_COUNT_MAX, or than the superblock has room for; -ENOSPC: no free space that holds a
// slot in one piece; else as volume_change_label. `why` may get a sentence. May be asked again.
// Waits.
int volume_add_slots(struct volume *volume, uint32_t slot_count, struct text *why);

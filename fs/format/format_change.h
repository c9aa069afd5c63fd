// SPDX-License-Identifier: Apache-2.0
// What an administrator changes of a volume that exists: its label, its UUID, its size. Pure: the
// geometry that is becomes the one that shall be; who writes it is fs/format/format_store.h's
// matter, and what it means for nodes that have the volume mounted docs/internals/volumes.md's.
#pragma once

#include <stdint.h>

#include "base/text.h"
#include "fs/format/format.h"

// Puts `text` in as a label, padded with zeros. 0, or -EINVAL with the reason in `why`: it is too
// long, or not plain UTF-8.
int format_label_set(char label[FORMAT_LABEL_BYTES], const char *text, struct text *why);

// A random UUID (RFC 4122, version 4) from 16 random bytes.
void format_uuid_make(uint8_t uuid[16], const uint64_t random[2]);

// Lets the volume take a device of `device_block_count` blocks: more groups behind the last one,
// which becomes as long as the others. What stands there is not touched, and no block of the volume
// moves but the last copy of the superblock. A volume whose map of groups has no room for all of
// the device takes as much as it has room for. 0; -EALREADY: there is nothing to gain, with the
// reason in `why`.
int geometry_grow(struct geometry *geometry, uint64_t device_block_count, struct text *why);

// Cuts the volume off at `device_block_count` blocks, for a LUN that has shrunk. Added slots beyond
// the new end go, and all that were added after them. 0, or -ERROR_VOLUME_SHRUNK with the reason in
// `why` if this volume cannot end there.
int geometry_shrink(struct geometry *geometry, uint64_t device_block_count, struct text *why);

// Places the slot table and the journals of `slot_count` slots as mkfs.lunfs does, with the largest
// journals that fit before geometry->ag_base_block. False, with nothing changed, if none fit.
bool geometry_fit_slots(struct geometry *geometry, uint32_t slot_count);

// Names a LUN that is to join the volume behind its end; nothing stands on it before the volume
// grows. It takes the place of one that was named and never joined. 0, or -ENOSPC with the reason
// in `why`: there is no room for its name.
int geometry_name_lun(struct geometry *geometry, uint64_t lun_id, struct text *why);
// Forgets a LUN that was named and has not joined; without one nothing changes.
void geometry_forget_lun(struct geometry *geometry);

// The data of the LUN with this id moves to the one that was just named. Its number, from 1; or
// -EINVAL with the reason in `why`.
int geometry_move_lun(struct geometry *geometry, uint64_t lun_id, struct text *why);
// ... which is no device, but a table (base/block/lun_table.h). 0, or -EINVAL with the reason in
// `why`.
int geometry_make_target_indirect(struct geometry *geometry, struct text *why);
// All of it has: they change places, and the old one holds nothing.
void geometry_exchange_lun(struct geometry *geometry);
// Where the blocks of a further LUN end, numbered from 0.
uint64_t geometry_lun_end(const struct geometry *geometry, uint32_t lun);
// The first of the `*count` blocks that it has, or that it is to have in another one's place.
uint64_t geometry_lun_range(const struct geometry *geometry, uint32_t lun, uint64_t *count);

// SPDX-License-Identifier: Apache-2.0
// What of a metadata block goes into an image: no contents of files, and no bytes that belong to
// nothing any more, for they may have been some. If names are scrambled, also no name that
// somebody gave: of files, attributes, the volume, hosts; no value of an attribute, no target of a
// symbolic link. Access control lists stay, as owners and modes do. Pure.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/check/dump/image_names.h"

// An inode and the nodes of its tree; or a slot, a group, the volume.
struct image_owner {
    const struct image_keys *keys; // NULL: names stay
    bool is_inode;                 // no other tree holds contents or names
    struct image_names entries, attributes;
    uint32_t mode; // of the inode; 0: not known, and what may be a file's content is taken for it
};

void image_owner_init(struct image_owner *owner, const struct image_keys *keys, bool is_inode);
void image_owner_deinit(struct image_owner *owner);
// Takes note of the names in a block; all of the owner's, before the first one is stripped.
void image_owner_gather(struct image_owner *owner, const uint8_t *block);
void image_owner_choose(struct image_owner *owner);

// Leaves in a block of 4096 bytes what may be seen. The caller seals it.
void image_block_strip(const struct image_owner *owner, uint8_t *block);
// The same for a block whose checksum is wrong, so that nobody reads it: if names are scrambled its
// header is left, for they may stand anywhere in it.
void image_block_strip_broken(const struct image_owner *owner, uint8_t *block);

// SPDX-License-Identifier: Apache-2.0
// Moves extended attributes to where the hash of their names says, as all of them must be after
// the volume has got a new hash key. Pure.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fsck/repair/tree_build.h"

// `items` are ascending, before and afterwards, and each attribute in them is whole. True if one
// was moved.
bool rebuild_xattrs_rehash(struct tree_build_items *items, const uint8_t hash_key[16]);

// SPDX-License-Identifier: Apache-2.0
// What this node knows of the volume itself, kept true while others change it
// (docs/internals/volumes.md).
//
//   n1   superblock: larger, durable ─► uses the new groups ─► an inode names a block in one
//   n2   LOCK_SUPERBLOCK goes: reads the superblock again ─────► knows them
//        or: meets such a block first ─► looks once more before it speaks of damage
//
// On the core's thread.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct geometry;
struct volume;

// Takes over what another node has changed: `now` was read from the superblock under no lock, or
// under LOCK_SUPERBLOCK; it is never older than what it replaces. Does not wait.
void volume_adopt(struct volume *volume, const struct geometry *now);
// The same with what was read from the superblock after `since_ns` (CLOCK_BOOTTIME), written by
// another node. A LUN that is new is used only when a beat that was sent after that has shown that
// this node was not fenced by then (rule 42). Waits for it.
void volume_adopt_proved(struct volume *volume, const struct geometry *now, uint64_t since_ns);

// Reads the superblock and adopts it: before something on the disk counts as damage because it
// speaks of more than this node knows of. What cannot be read changes nothing. Waits.
void volume_look(struct volume *volume);
// Whether [block, block + count) lies inside one group, after a look if it seems not to. Waits.
bool volume_has_data_range(struct volume *volume, uint64_t block, uint64_t count);

// SPDX-License-Identifier: Apache-2.0
// The spread copies of the superblock (fs/format/spread_copies.h) on a mounted volume. They are
// written after the superblock, each under its group's lock and from block 16 as it is then, so of
// two nodes that update them at once the later one writes the newer content.
//
// From a coroutine that holds no lock.
#pragma once

struct volume;

// After a change of the superblock. Does nothing without the feature. A failure is only logged: the
// change itself is done. Waits.
void volume_spread_update(struct volume *volume);

// Turns the feature on, if it is off, and writes the copies. Their number, or an error as from
// volume_change_superblock. Waits.
int volume_spread_add(struct volume *volume);

// SPDX-License-Identifier: Apache-2.0
// What an administrator changes of the volume itself while nodes have it mounted: its label and its
// size (docs/internals/volumes.md has the timelines). The superblock is written in place, past the
// journal, under LOCK_SUPERBLOCK; the other nodes, which keep that lock SHARED, read it again at
// once.
//
// On the core's thread; from a coroutine that holds no lock. Nothing is left half done: who gets no
// answer may ask again.
#pragma once

#include <stdint.h>

#include "fs/format/format.h"

struct text;
struct volume;

// A change of the superblock: makes the geometry that is the one that shall be, with
// LOCK_SUPERBLOCK EXCLUSIVE and the volume not frozen. What the new one speaks of is durable when
// it returns 0.
struct volume_change {
    int (*run)(struct volume_change *change, struct volume *volume, struct geometry *geometry);
    bool freezes; // no node writes anything meanwhile
};
// What `run` answered; -EROFS; -EBUSY: the volume is frozen; -ERROR_VOLUME_NEEDS_FSCK; errors of
// reading and writing. Waits.
int volume_change_superblock(struct volume *volume, struct volume_change *change);
// The same by who holds LOCK_SUPERBLOCK EXCLUSIVE and has frozen the volume (freeze_hold).
int volume_change_frozen(struct volume *volume, struct volume_change *change);

// -EINVAL for a label that cannot be one; else as volume_change_superblock. `why` may get a
// sentence. Waits.
int volume_change_label(struct volume *volume, const char *label, struct text *why);

// A node that sees less of the LUN than the volume shall have.
struct volume_laggard {
    char node_name[FORMAT_NODE_NAME_BYTES]; // "": there is none
    uint64_t device_block_count;            // that it sees; 0: it does not tell
};
// Lets the volume take all of its LUN, as this node sees it now. As volume_change_label, and
// -EALREADY: there is nothing to gain; -EAGAIN: a node, named in `laggard`, sees less of the LUN.
// It tells so once a beat: ask again some beats later before you believe it. Waits.
int volume_change_size(struct volume *volume, struct volume_laggard *laggard, struct text *why);
// The same onto a LUN that the superblock names as the next one (fs/admin/volume_luns.h); -ESTALE:
// it names another one by now.
int volume_change_size_onto(struct volume *volume, uint64_t lun_id, struct volume_laggard *laggard,
                            struct text *why);

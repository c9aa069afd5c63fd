// SPDX-License-Identifier: Apache-2.0
// Which guest may have a migratable disk (rule 61; timelines in docs/internals/exports.md).
//
// QEMU does not say why it stops its rings, so every stop offers the disk, labelled with the ring
// position. The offer is for the guest that made it: on this node, or on the node to which its
// position has migrated. A guest that may have cached disk contents never follows another guest.
//
//   record in the inode               new guest   restored guest   guest with a history here
//   no owner                          takes       takes            refused
//   offer with its position           takes       takes            takes
//   its own last offer                -           -                takes
//   of this node, or of a dead one    takes       refused          refused
//   of a node without its export      takes       refused          refused      (rule 80)
//   anything else                     waits       refused          refused
//
// A new guest has all ring indices at 0; a restored one came from a migration or a saved state. A
// guest has a history once it has owned the disk or was refused, until its front end hangs up.
// Runs on the metadata thread, one call at a time; every function waits.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/operations/operation.h"

struct vhost_position;

struct ownership {
    struct volume *volume;
    // The node and export ID are constant. The generation is the history: 0 if there is none.
    struct disk_claim claim;
    bool is_owner;
    struct receipts *receipts;                        // may be NULL
    struct receipt_ring *ring;                        // and so may theirs
    bool (*is_gone)(void *context, uint32_t node_id); // may be NULL
    void *is_gone_context;
    // Stores `claim` where this node's next worker finds it. 0 or an error.
    int (*save)(struct ownership *ownership);
};

// For a new worker: owns the disk again if the previous worker died as its owner. 0 either way, or
// an error of the volume.
int ownership_resume(struct ownership *ownership, struct open_file *file);

// The rings start. 0: `file` may write. -EBUSY: the guest waits for node `*holder`; -EAGAIN: the
// owner's lock is not free yet; -ESTALE: the guest is refused; errors of operation_claim. After an
// error of `save` it is the owner, but must not write until a repeated call has succeeded.
int ownership_take(struct ownership *ownership, struct open_file *file,
                   const struct vhost_position *position, uint32_t *holder);

// The rings have stopped and nothing is in flight. On 0 the offer and all data are durable. It is
// not the owner afterwards, also after an error.
int ownership_offer(struct ownership *ownership, struct open_file *file,
                    const struct vhost_position *position);

// The guest is gone: ends its history, and this node's ownership or offer.
int ownership_release(struct ownership *ownership, struct open_file *file);

// The export ID in the record of an offer for this position.
void ownership_make_label(uint64_t digest, uint8_t label[16]);

// SPDX-License-Identifier: Apache-2.0
// One node asks the owner of a disk for it (rule 63). This is only a signal: the ownership record
// decides, and an owner that does not watch ignores it. An owner that is gone is not asked.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct lock_watcher;
struct open_file;
struct volume;

// `watcher` is called when another node asks while this one holds the owner's lock. Each call with
// a watcher is followed by one with NULL, which ends the watch.
void operation_watch_claim(struct volume *volume, uint64_t inode, struct lock_watcher *watcher);

// Waits until the owner's lock is free, for a tenth of a second at most. Holds nothing afterwards.
void operation_request_claim(struct volume *volume, uint64_t inode);

// A VM is about to arrive on this node's mount (fs/files/awaited_disks.h). Waits.
int operation_await_claim(struct volume *volume, uint64_t inode, const uint8_t offer[16]);

// Before the first change of a file through the mount. If the file is awaited, asks its owner for
// it, and ends the ownership once it is offered. -EBUSY: that has not happened within 20 s. The
// file is not awaited afterwards.
int operation_receive_claim(struct volume *volume, struct open_file *file);

// An ownership ends with the host, or the boot of it, that held it (rule 80).
//
//   n1  owns D ── reset ── boots, mounts ─────────── has no export of D
//   n2                      wants D: (n1, 5), lock is free ─ asks ─┴─► still (n1, 5)? no owner
//
// For a caller that was refused the disk. 1: its ownership record was such a leftover, or has
// changed, so try again. 0: it stands. Else an error. Waits.
// An absent host may only be cut off, and its VM would lose the disk for good. So its ownership
// ends only with `ends_absent`, for a caller that means to take the VM over.
int operation_expire_claim(struct volume *volume, struct open_file *file, bool ends_absent);
// Ends the offer with this generation, which nobody can take afterwards (rule 29). Does nothing if
// the file has no such offer. 0 or an error. Waits.
int operation_cancel_offer(struct volume *volume, struct open_file *file, uint64_t generation);

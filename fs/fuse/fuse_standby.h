// SPDX-License-Identifier: Apache-2.0
// Stands in for the worker while a mount has none (rule 53). It reads the kernel's requests into
// the mount's state, where the next worker finds them, and answers only those that must not wait:
//
//   the caller was killed                 EINTR, so that it can exit
//   close(2)                              as soon as the fate of its writes is known; the next
//                                         worker releases the locks
//   root asks about the mount point       after a second, the last known answer: umount(8) needs it
//   stall-timeout has passed              EIO
//
// One thread. It never blocks and never touches the LUN.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct fuse_state_map;

struct fuse_standby {
    const struct fuse_state_map *map;
    int channel;            // /dev/fuse
    bool keeps_names;       // the mount has keep-names
    bool is_failing;        // answer EIO
    bool is_worker_leaving; // it serves no more, but may still commit what it has acknowledged
    // A thread of the dead worker is still there. It may wait in the kernel for a page that is
    // locked until a request is answered (rule 9e), so requests for pages get EIO after a second.
    bool is_worker_stuck;
};

// The worker reads and answers no more: makes the channel non-blocking, and moves the requests in
// its lanes' buffers to slots. May be repeated. `is_final`: none of its threads runs any more.
void fuse_standby_begin(const struct fuse_standby *standby, bool is_final);
// Makes the channel blocking again, for the next worker.
void fuse_standby_end(const struct fuse_standby *standby);

// Reads what the kernel has queued; false if the mount is gone.
bool fuse_standby_read(const struct fuse_standby *standby, uint64_t now_ms);
// Answers what must not wait any longer. Call it a few times a second.
void fuse_standby_patrol(const struct fuse_standby *standby, uint64_t now_ms);

// Tells the kernel to drop the pages and attributes of all open files, and with keep-names all
// names. Otherwise it caches none, and dropping them would detach mounts inside the volume. Blocks
// while a request for one of these pages is unanswered, so it needs a process of its own. Such a
// file keeps the pages behind that one, and does not delay the other files.
void fuse_standby_invalidate(const struct fuse_standby *standby);

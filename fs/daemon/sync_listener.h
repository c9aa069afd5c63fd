// SPDX-License-Identifier: Apache-2.0
// The process that makes sync(2) reach a volume (rule 156). Linux passes it on only to FUSE mounts
// of the type fuseblk, and only since 6.18. The volume's mount cannot have that type: programs find
// it as fuse.lunfs, and the kernel would claim its first LUN for good. So the listener serves an
// empty fuseblk file system on an empty loop device, which is mounted nowhere:
//
//   sync(2) ─► kernel ─SYNCFS─► lunfsd-sync ─"sync"─► worker: stores, commits, flushes
//
// On older kernels the module lunfs_direct sends that request, if it is installed.
//
// It waits as a request on the mount does, also for the next worker: until stall-timeout has
// passed, or the caller is killed.
#pragma once

#include <stdint.h>
#include <sys/types.h>

struct log;

struct sync_listener {
    pid_t process;  // 0: none
    int descriptor; // a pidfd
    int lifeline;   // the listener ends when all copies are closed, as they are on exec
};

// In lunfsd's first process, before a worker starts. An older kernel without the module has no
// listener. Any other reason for that is logged. `patience_ms` of 0 has no limit.
struct sync_listener sync_listener_start(const uint8_t volume_id[16], uint32_t patience_ms,
                                         struct log *log);
// Returns when the listener has ended.
void sync_listener_stop(struct sync_listener *listener);

// SPDX-License-Identifier: Apache-2.0
// The first process of lunfsd, and the only one that lasts as long as the mount (rule 53). It keeps
// /dev/fuse and the mount's state (fs/fuse/fuse_state.h) open, and starts a guard, with its worker
// and helper, for each incarnation of the node. It does no I/O on the LUN.
//
//   supervisor ─────────────────────┬─ stands in (fuse_standby.h) ─┬──────────────────►
//       └ guard ─ worker: serves ─ ends                            │
//             └──── proves that its I/O has drained ┐              │
//                                                   guard ─ worker: joins, reopens files, serves
//
// `lunfs restart` makes the worker leave cleanly; then the supervisor executes the installed binary
// with its descriptors open, and that one starts the next incarnation.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

struct log;
struct mount_options;
struct supervision;

// What one build passes to the next, in a memfd. Change SUPERVISOR_HANDOVER_VERSION with it.
struct supervisor_handover {
    uint32_t version;
    int32_t run_lock, channel, state;
    int32_t client;             // `lunfs restart`, which waits for its answer
    int32_t holder, holder_pid; // of lun_holder.h: a pidfd, or -1, and the process
    uint8_t volume_id[16], format_id[16];
    int32_t depot[2]; // the entrance and the exit of fs/export/vhost/vhost_handover.h's
};
// Release 0.4.0 asks with the next version, in the same layout, while an export is on the direct
// path.
enum { SUPERVISOR_HANDOVER_VERSION = 2, SUPERVISOR_HANDOVER_DIRECT = 3 };

struct supervisor_config {
    struct mount_options *options;  // what a remount changed is put here for the next incarnation
    const char *device, *directory; // absolute
    dev_t device_number;            // for lun_stack_follow
    const char *program;            // the path of lunfsd, for a restart
    bool is_foreground;
    struct log *log;
    int parent_descriptor; // who waits for the first report, or -1; closed here
    // The descriptors and ids; for a new mount channel, state, client and depot are -1.
    struct supervisor_handover inherited;
    // Runs in a new process until the incarnation is over: the exit code of lunfsd.
    // `incarnation_lock` must stay open in every process that can still reach the LUN.
    int (*run_guard)(void *context, const struct supervision *supervision, int parent_descriptor,
                     int incarnation_lock);
    void *context;
};

// Returns when the mount is gone, or when the first attempts could not make it: the exit code.
int supervisor_run(const struct supervisor_config *config);

// Removes the volume's SUPERVISOR_WAIT_SUFFIX file (supervisor_link.h). With the run lock.
void supervisor_forget_wait(const uint8_t volume_id[16]);

// --- in the binary that a restart executes -------------------------------------------------------

// Its option -R names the descriptor of the handover. Before the worker is stopped the binary is
// run once with a handover that has no run lock: it then only checks that it could take over.
// 0; -EPROTO: the handover or the mount's state has a version that this build cannot use; -errno.
int supervisor_read_handover(int descriptor, struct supervisor_handover *handover);

// SPDX-License-Identifier: Apache-2.0
// The exported disks of a mount: files that hypervisors attach as vhost-user-blk disks, each
// through a socket of its own, or open as block devices (export_block.h). docs/internals/exports.md
// tells the whole way of a request, and what happens when a process or a node dies.
//
//     QEMU ── socket ──► vhost_server (a thread): memory, rings ──► export_queue, on a lane
//                                                                     │ libaio    │ the rest
//                                                                     ▼           ▼
//                                                                    LUN    export_core, operations
//
// All functions run on the core's thread; those that wait, in a coroutine.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/cli/value_shares.h"
#include "base/host/device_users.h"
#include "base/host/local_socket.h"
#include "base/virtio/virtio_block.h"
#include "fs/export/blockdev/blockdev_node.h"
#include "fs/export/export_format.h"
#include "fs/protocol/csi_folder.h"
#include "fs/protocol/export_link.h"
#include "fs/volume/request_wait.h"
#include "vhd/vhd.h"

struct exports;
struct range_locks;
struct ublk_spare_ring;
struct volume;

// In the place of an inode, with the number of a block device: it is the disk, and no file.
#define EXPORT_DEVICE (UINT64_C(1) << 62)

// QEMU asks for a queue per vCPU, and vhost-user numbers rings with 8 bits. A queue costs memory
// only once a front end has started it.
enum { EXPORT_QUEUES_MAX = 256, EXPORT_QUEUES_DEFAULT = EXPORT_QUEUES_MAX };
enum { EXPORT_PATH_BYTES = 108, EXPORT_LINK_BYTES = 1024 };
#define EXPORT_NO_BLOCK_NUMBER UINT32_MAX

struct exports_config {
    struct volume *volume;
    const struct lun_map *luns;      // the worker's description of each LUN, O_DIRECT; not owned
    struct range_locks *range_locks; // those of the mount; NULL: it has none
    uint32_t node_id;                // this one's, in the cluster
    bool is_clustered;
    // Whether a node is out of the cluster; NULL: nobody knows.
    bool (*is_gone)(void *context, uint32_t node_id);
    // A disk has been exported, so exports_set_io_threshold is needed from now on. May be NULL.
    void (*needs_io_threshold)(void *context);
    void *context;
    struct ublk_spare_ring *rings; // for block exports, one for each I/O thread; not owned
    int block_helper;              // the socket of fs/export/blockdev/blockdev_helper.h; not owned
};

// The parents that an image had when it was last opened, the nearest first. Its directory or theirs
// may be moved while it is served, and then their paths lead elsewhere.
struct export_parents {
    unsigned count;
    struct {
        uint64_t inode, generation;
    } each[VHD_CHAIN_MAX - 1];
};

struct export_options {
    uint64_t inode; // or EXPORT_DEVICE
    enum export_format format;
    uint64_t folder;                   // the directory that an image's parents are looked for from
    char file[PATH_MAX];               // as it was named: for people, and where a device is opened
    char path[EXPORT_PATH_BYTES];      // of the socket; "": one in RUN_DIRECTORY
    bool has_access;                   // else the socket is the daemon's, with mode 0600
    struct local_socket_access access; // of the socket
    char lock[EXPORT_PATH_BYTES];      // not "": it is deleted when nobody has this file's flock(2)
    // Not "": `file` is a foreign disk (export_foreign.h), this is its change map, and `inode` is a
    // stand-in that has nothing but the claim.
    char changes[EXPORT_PATH_BYTES];
    unsigned queues; // at most; the front end chooses
    bool is_read_only;
    bool is_migratable;        // it owns the disk only while rings run (export_migration.h)
    uint64_t inode_generation; // of a migratable export's file, once it is known; else 0
    uint64_t requests_per_s, bytes_per_s; // 0: no limit
    uint64_t burst_ms;                    // of time that was not used; 0: a second
    uint64_t shares;                      // 0: VALUE_SHARES_NORMAL
    bool is_forced;       // take the disk over from a node whose claim has not ended
    uint64_t after;       // only the offer of this generation is taken (exports_offer); 0: any
    uint64_t ticket;      // of that wish: with the same one it may be repeated
    bool succeeds;        // that generation need not be offered (rule 84)
    bool fails_when_full; // a write without space: an error; else it waits for space
    char serial[VIRTIO_BLOCK_SERIAL_BYTES + 1]; // "": made from the inode
    char claim[CSI_LABEL_BYTES];                // NAMESPACE/NAME in Kubernetes, or ""

    // Not 0: the file was exported already when this export began. Chosen by the daemon.
    uint64_t own_key;
    struct export_parents parents; // noted by the daemon
    bool has_standby;              // as of its last renewal (exports_renew)

    // Not "": the disk is a block device with this link, and has no socket.
    char block[EXPORT_LINK_BYTES];
    bool has_no_image_lock; // its QEMU takes none, so another node's write moves the disk
    bool is_transient;      // it ends when nobody uses it (blockdev/blockdev_idle.h)
    bool avoids_direct;     // it uses ublk even if the module lunfs_direct is loaded
    // The export of a socket is a device on the direct path too, whose link has the socket's path
    // and EXPORT_LINK_SUFFIX. Cleared by the daemon if there can be none.
    bool is_also_block;
    // Chosen by the daemon, and saved for the next worker:
    enum blockdev_kind block_kind;
    uint32_t block_number, block_tag; // of the device; EXPORT_NO_BLOCK_NUMBER: there is none yet
    struct process_identity writer;   // of a migratable one (fs/export/blockdev/blockdev_users.h)
    bool writer_uses_locks;
};

static inline bool export_has_block_device(const struct export_options *options)
{
    return options->block[0] != '\0' || options->is_also_block;
}

// Names the export in its state file and in a handover.
static inline uint64_t export_key(const struct export_options *options)
{
    return options->own_key != 0 ? options->own_key : options->inode;
}

static inline uint64_t export_shares_of(const struct export_options *options)
{
    return options->shares != 0 ? options->shares : VALUE_SHARES_NORMAL;
}

enum export_ownership {
    EXPORT_UNOWNED, // read-only, or a device
    EXPORT_OWNER,
    EXPORT_STANDBY, // migratable, and no ring runs
    EXPORT_WAITING, // its rings wait for the disk
    EXPORT_REFUSED, // its guest will not get the disk
};

struct export_status {
    const struct export_options *options; // with all that was left to us
    uint64_t size_bytes;
    uint64_t generation; // of its claim; 0 in standby
    enum export_ownership ownership;
    bool is_connected;
    uint32_t client_pid; // of the vhost-user front end; 0: unknown
    uint64_t lane_reads, lane_writes, lane_read_bytes, lane_write_bytes, lane_errors;
    uint64_t core_requests;
    // Of a block export. The first two are also counted in those of the lanes.
    uint64_t direct_reads, direct_writes, direct_flushes;
    const char *direct_obstacle; // why it is not on the direct path; NULL: it is
    bool can_resize;
    unsigned waiting_count;   // requests that wait for space
    uint64_t waiting_since_s; // of CLOCK_REALTIME, the first of them; 0: none waits

    bool is_controlled;        // I/O control is on, and the disk is on the volume
    bool is_throttled;         // in the last period
    uint64_t latency_ns;       // mean of that period; 0: no I/O
    uint64_t delayed_requests; // so far
};

struct exports_io_control {
    uint32_t threshold_ms; // 0: it is off, or this node exports no disk of the volume
    uint64_t latency_ns;   // mean of the last period; 0: no I/O
    unsigned host_count;   // whose I/O that covers
    bool is_throttling;
};

// Never NULL.
struct exports *exports_new(const struct exports_config *config);
// None is left.
void exports_free(struct exports *exports);

// 0 with the socket there, and *status good until the core goes on; or a negative error with a
// sentence in *why, if there is one. -ESTALE: somebody else has taken the offer. Waits.
int exports_create(struct exports *exports, const struct export_options *options,
                   struct export_status *status, const char **why);
// Takes the socket away and ends the claim; a guest that is connected loses its disk, and what
// waits for space fails. Ends also a claim that this node left behind when it was restarted.
// `socket` may be NULL, unless the file has several read-only exports (-ENOTUNIQ). -ENOENT. Waits
// for its requests.
int exports_delete(struct exports *exports, uint64_t inode, const char *socket);
// The same, but only if it is the block export with this link: the inode of a lost export may
// belong to another disk by now.
int exports_delete_at_link(struct exports *exports, uint64_t inode, const char *link);
// Ends only a claim of this node that no export has, or will have once it is restored. -ENOENT.
int exports_end_idle_claim(struct exports *exports, uint64_t inode);
// Ends the export, if it is of this generation, and offers its claim: nobody writes to the file
// until it is exported again, here or elsewhere. All of it is durable then. -ENOENT; after other
// errors it may be offered or not. Waits.
int exports_offer(struct exports *exports, uint64_t inode, uint64_t generation);
// Raises the generation of the export at `socket` to `after` + 1, unless it is there already, and
// keeps serving (rule 84). With `has_standby` the export keeps the locks for the next renewal, and
// offers its disk if it ends by itself. 0: the generation is durable, with all writes that
// completed before the first such call. -ESTALE: the export is gone for good. After any other error
// the call may be repeated, perhaps with a sentence in *why. Waits.
int exports_renew(struct exports *exports, uint64_t inode, const char *socket, uint64_t after,
                  bool has_standby, const char **why);
// Its offer is about to be taken here. Does not wait.
void exports_expect(struct exports *exports, uint64_t inode);
// Its VM is about to arrive on the mount, from a migratable block export of another node. Waits.
int exports_await(struct exports *exports, uint64_t inode);
// The file and the disk grow to `size_bytes`; a guest that is connected hears of it. -ENOENT;
// -EINVAL: a disk does not get smaller; -ENOSPC: its device is not so large; -EBUSY: another
// node owns the disk, or a socket is in standby; those of export_block_check_size. Waits.
int exports_resize(struct exports *exports, uint64_t inode, uint64_t size_bytes);
// Goes on with what an earlier process of this node served, if the claims are still ours: guests
// that have waited come back to their sockets. What is not ours any more is gone for good; the
// rest is tried again every 2 s. Front ends that wait in `depot` (vhost_handover.h; -1: none) stay
// connected. Waits.
void exports_restore(struct exports *exports, int depot);
// The volume has failed: every front end is hung up on, and what it asked for is not answered
// (rule 36). Does not wait.
void exports_fail(struct exports *exports);
// Ends all of them, before the volume stops; those that a guest uses are restored by the next
// mount. Waits.
void exports_stop(struct exports *exports);
// Before exports_stop, for a restart: the next worker also serves those that nobody is using,
// and finds the connected front ends in `depot`.
void exports_keep_all(struct exports *exports, int depot);

// I/O shares (export_shares.h). A threshold of 0 turns them off.
void exports_set_io_threshold(struct exports *exports, uint32_t threshold_ms);
struct exports_io_control exports_io_control(const struct exports *exports);
struct export_tuning {
    uint64_t shares;                      // 0: as before
    uint64_t requests_per_s, bytes_per_s; // EXPORT_LIMIT_KEPT: as before
    uint64_t give_up_ms;                  // of export_space_give_up; 0: not
};
#define EXPORT_LIMIT_KEPT UINT64_MAX
// Of the export at `socket`, or of all the disk's exports if that is NULL. -ENOENT.
int exports_tune(struct exports *exports, uint64_t inode, const char *socket,
                 const struct export_tuning *tuning);

// Whether a disk on the volume is exported for writing, or about to be.
bool exports_may_write(const struct exports *exports);
void exports_visit(const struct exports *exports,
                   void (*visit)(void *context, const struct export_status *status), void *context);
// Those that exports_visit omits because they are still being created, or are almost gone.
void exports_visit_unfinished(const struct exports *exports,
                              void (*visit)(void *context, const struct export_options *options),
                              void *context);
// Only the block export with this link. -EALREADY while it is being made or removed.
int exports_visit_link(const struct exports *exports, const char *link,
                       void (*visit)(void *context, const struct export_status *status),
                       void *context);
// Each export of an earlier worker that is not served again. `is_lost`: and never will be.
void exports_visit_unrestored(const struct exports *exports,
                              void (*visit)(void *context, const struct export_options *options,
                                            bool is_lost, const char *why),
                              void *context);
// Each request of a guest that is not answered yet.
void exports_visit_waits(const struct exports *exports, request_wait_visit *visit, void *context);

// SPDX-License-Identifier: Apache-2.0
// The FUSE front end: the mount as the kernel sees it.
//
//     kernel ────── /dev/fuse ───────► lane thread ── pass valid ──► pread / pwrite ──► answer
//                                          │ everything else
//                                          ▼ lock-free list, one wake-up a batch
//                                     core thread: a coroutine a request ──► operation_* ──► answer
//
// A lane never waits for the core, so requests that need nobody go on while the core waits for
// other nodes, and an interrupt is always read. Answers of the core are written by the core's
// thread (rule P1).
//
// While the gate is shut nothing is begun and nothing is answered (rule 18); once the mount has
// ended everything is left to the next worker, or answered EIO if there will be none.
// docs/internals/data-path.md says which FUSE features are used and why.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/volume/request_wait.h"

struct coroutine;
struct fuse_server;
struct fuse_state_map;
struct range_locks;
struct volume;
struct wait_mark;

enum { FUSE_SERVER_LANES_MAX = 64 };

struct fuse_server_config {
    struct volume *volume;
    struct range_locks *range_locks;    // fcntl, OFD and flock locks; outlives the server
    const struct lun_map *luns;         // the worker's description of each LUN, O_DIRECT; not owned
    const struct fuse_state_map *state; // outlives the server
    bool outlives_worker;               // another worker will serve the mount after this one
    int descriptor;                     // these two are set by fuse_server_start
    uint32_t connection;
    int helper_socket;     // fs/guard/guard_helper.h; the server's to read once it has started
    const char *directory; // the mount point, for the log
    uint32_t lane_count;   // 1 to FUSE_SERVER_LANES_MAX
    // Both are called once, on the core's thread. `ended` comes after `live`, or without it when
    // the mount never came to life.
    void (*live)(void *context);     // requests are served
    void (*ended)(void *context);    // unmounted or aborted: no request alive, all handles released
    void (*released)(void *context); // after fuse_server_hand_over: nothing is read or answered
    void *context;
};

// All on the core's thread, before or inside its loop. 0 or -errno.
int fuse_server_new(const struct fuse_server_config *config, struct fuse_server **out);
// For a mount that an earlier worker served, before fuse_server_start: reopens its files and takes
// their locks again. 0, or the error that has ended this incarnation. In a coroutine; waits.
int fuse_server_resume(struct fuse_server *server);
// Starts to serve the connection that fuse_mount_attach made. Its descriptor is the server's from
// now on. 0 or -errno; the mount is the caller's to take away.
int fuse_server_start(struct fuse_server *server, int descriptor, uint32_t connection);
// Stops serving, and leaves the mount, its open files and the unanswered requests to the next
// worker. Everything is committed unless the volume has failed. `released` and `ended` follow.
void fuse_server_hand_over(struct fuse_server *server);
// After `ended`, or if it never started: joins the threads, closes the connection, frees. With
// resumed files that were never served it waits, in a coroutine.
void fuse_server_free(struct fuse_server *server);

// Whether a tool is between the requests of one clone, which the next worker could not continue.
bool fuse_server_is_cloning(const struct fuse_server *server);

// Number of the connection below /sys/fs/fuse/connections.
uint32_t fuse_server_connection(const struct fuse_server *server);

// Core thread. Appends the claims that are at a limit (fuse_budgets.h) to a JSON array.
struct json_object;
void fuse_server_report_budgets(const struct fuse_server *server, struct json_object *rows);

struct fuse_server_counters {
    uint64_t requests;                // all that were read from the kernel
    uint64_t lane_reads, lane_writes; // served without the core (I5)
    uint64_t lane_read_bytes, lane_write_bytes;
    uint64_t async_transfers;         // that no thread waited for
    uint64_t lane_errors;             // the LUN refused a lane's I/O
    uint64_t core_reads, core_writes; // data requests that the core served
    uint64_t core_requests;           // all that the core served
    uint64_t core_wakeups;            // how often it was woken for them
    uint64_t requests_alive;          // now in the core
    uint64_t requests_at_gate;        // ... of these, waiting for the gate to open
    uint64_t handles;                 // open files
    uint64_t loans;                   // answers that the kernel may keep
    uint64_t recalls;                 // inodes of which it was told to drop what it kept
    uint64_t epochs;                  // how often it was told to drop all names
};

// Any thread.
void fuse_server_counters(const struct fuse_server *server, struct fuse_server_counters *out);

// Core thread, when the volume has failed: the kernel drops the data that it keeps of open files,
// so that nobody reads from it what other nodes have changed since. Does not wait; wound down with
// the server.
void fuse_server_drop_pages(struct fuse_server *server);

// Core thread: each open file of the mount.
void fuse_server_visit_files(const struct fuse_server *server,
                             void (*visit)(void *context, uint64_t inode, int flags),
                             void *context);

// The same in small steps, between which files may be opened and closed. `step` counts from 0.
// False: that was the last one.
bool fuse_server_visit_files_step(const struct fuse_server *server, uint32_t step,
                                  void (*visit)(void *context, uint64_t inode, int flags),
                                  void *context);

// Core thread: each request that is not answered yet, but for those that are long by nature.
void fuse_server_visit_waits(struct fuse_server *server, request_wait_visit *visit, void *context);
// Each descriptor that this worker could not continue and that is still open. `is_lost`: else it
// waits for a lock.
void fuse_server_visit_unrestored(const struct fuse_server *server,
                                  void (*visit)(void *context, uint64_t inode, bool is_lost),
                                  void *context);

// SPDX-License-Identifier: Apache-2.0
// What the daemon tells about itself: the verbs of the control protocol, answered on the core.
//
//   info   the volume, this mount's state, its counters     locks  who holds or waits for what
//   nodes  the members, and why the cluster waits           df     free space
//   stat   one inode and its extents                        fence, fence-confirm
//   freeze, thaw, freeze-state (fs/control/status_freeze.h), scrub (fs/control/status_scrub.h),
//   defrag (fs/control/status_file_job.h), device-list, device-add (fs/control/status_devices.h),
//   export-create, export-delete, export-list (fs/control/status_export.h),
//   quota-state, quota-switch, quota-report, quota-show, quota-set (fs/control/status_quota.h),
//   events, event-post (fs/control/status_events.h),
//   remount (fs/control/status_remount.h), adopt (fs/control/status_change.h)
#pragma once

#include "base/runtime/coroutine.h"
#include "fs/protocol/mount_options.h"

struct cluster;
struct file_jobs;
struct device_stack;
struct dlm_service;
struct event_history;
struct exports;
struct fuse_server;
struct fuse_state;
struct guard_luns;
struct json_object;
struct log_daemon;
struct lun_map;
struct own_lun;
struct scrubber;
struct solo;
struct status_queries;
struct volume;

// All outlive the control server; a pointer may be NULL where said, and be set later.
struct status_source {
    struct volume *volume;
    const char *device, *directory;
    const struct device_stack *stack; // of `device`
    const struct guard_luns *luns;    // behind `device`
    bool is_copy;                     // fs/daemon/worker_stamps.h
    struct own_lun *own_lun;          // NULL once the volume stops
    const struct lun_map *lun_map;    // all of them, with their meters
    struct mount_options options;     // as of the last remount
    struct log_daemon *log;
    struct event_history *events;
    struct fuse_state *mount_state; // keeps a remount for the next worker; may be NULL
    struct fuse_server *fuse;       // NULL until mounted
    struct cluster *cluster;        // NULL: a local mount; joining, perhaps
    struct solo *solo;              // NULL: not a local mount; joining, perhaps
    struct dlm_service *locks;      // NULL until there is one
    struct scrubber *scrubber;      // likewise
    struct exports *exports;        // likewise
    struct file_jobs *file_jobs;    // likewise
    struct status_queries *queries; // likewise
    bool are_exports_restored;      // until then the export verbs wait
    struct wait_queue restored;
    bool is_syncing;
    uint64_t synced_ns; // when the last sync began that has ended
};

// Call it once, when the previous worker's exports have been restored or the start has failed.
void status_exports_restored(struct status_source *source);

// The handler of control_server_config; `context` is a struct status_source.
int status_handle(void *context, const char *verb, struct json_object *arguments,
                  struct json_object *result, const char **why);

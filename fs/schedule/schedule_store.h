// SPDX-License-Identifier: Apache-2.0
// The records of snapshot schedules. Each is a JSON file with a lock file beside it. That of a VM
// is in the cluster's store (hypervisor/store/vm_schedules.h). That of another directory is in
// MOUNT/.lunfs-schedules, named after a hash of its directory and name; so is a VM's until it has
// been taken over (schedule_takeover.h). Only root can change them, because root acts on them. A
// file is replaced whole, so it can be read without the lock.
//
//   version                 1
//   name
//   directory               relative to the mount point; in the store, where the VM was last seen
//   id, first               of a VM: see fs/trees/tool_locate.h
//   volume                  outside the store, the UUID of the volume that had that VM
//   former                  the directory before that one, if any
//   interval_seconds, keep
//   added, last_attempt, last_success      seconds since 1970; 0: never
//   other_runs              see base/jobs/due_jobs.h
//   retention_hold          why the last run could delete nothing, or null
//   node, message, failed   of the last attempt
//   pending                 the name of a snapshot that is being created, or was when its run died
//   snapshots               [{name, identity}] that the schedule has created, the oldest first
//
// Functions that return false have put a sentence into `why`.
#pragma once

#include <limits.h>

#include "fs/trees/tool_tree.h"
#include "hypervisor/store/vm_schedules.h"

struct json_object;

struct schedule {
    char mount[PATH_MAX]; // of the volume that has the record
    bool is_in_store;
    bool is_on_copy;   // the store is that of a copy of a volume (rule 105)
    bool is_unadopted; // in a visit: `mount` is a copy of its LUN (rule 150)
    char folder_path[PATH_MAX];
    struct tool_directory folder; // not open if there is none
    char key[RECORD_KEY_BYTES];
    int lock;                   // negative without it
    struct json_object *record; // NULL: there is no such schedule
    bool is_due;                // schedule_locate then also looks for the twin of a VM in the trash
    struct record taken;        // by schedule_take_in_store
    struct json_object *index;  // schedule_locate's, which lasts until schedule_close
};

void schedule_close(struct schedule *schedule);
#define SCHEDULE(name)                                                                             \
    __attribute__((cleanup(schedule_close))) struct schedule name = {                              \
        .folder.fd = -1, .lock = -1, .taken = {.folder.descriptor = -1, .lock = -1}}

// Opens the volume's own folder of records, or its folder of the store.
bool schedule_open(struct schedule *schedule, const char *mount, bool is_in_store, bool creates,
                   struct text *why);
// Turns to another record of that folder, which is not loaded yet, and unlocks.
void schedule_select(struct schedule *schedule, const char *key);
// Reads the record, or reads it again.
bool schedule_load(struct schedule *schedule, struct text *why);
// Excludes all nodes. The lock ends with the last process that has the descriptor.
bool schedule_lock(struct schedule *schedule, struct text *why);
// The same without waiting. `*is_busy`: it failed only because of another process.
bool schedule_try_lock(struct schedule *schedule, bool *is_busy, struct text *why);
// Opens, locks and loads that VM's record in the store, or the place for it.
bool schedule_take_in_store(struct schedule *schedule, const char *id, const char *name,
                            struct text *why);
// These two need the lock, and are durable.
bool schedule_save(const struct schedule *schedule, struct text *why);
bool schedule_remove(const struct schedule *schedule, struct text *why);

// Adds the absolute path that the record names.
void schedule_add_path(const struct schedule *schedule, struct text *path);
// In memory. Outside the store, `path` is on the record's volume.
void schedule_set_path(struct schedule *schedule, const char *path);

// The visitor gets each schedule loaded and unlocked. A damaged one is left out, and only adds a
// sentence to `why`.
typedef void schedule_visitor(void *context, struct schedule *schedule);
// Those in the volume's own folder.
bool schedule_visit_own(const char *mount, schedule_visitor *visit, void *context,
                        struct text *why);
// Those in the store; unless `mount` is NULL, only that volume's share, so that the shares of all
// mounted volumes are the whole. False while the store is out of reach (rule 103).
bool schedule_visit_store(const char *mount, schedule_visitor *visit, void *context,
                          struct text *why);

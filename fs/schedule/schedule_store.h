// SPDX-License-Identifier: Apache-2.0
// The snapshot schedules of a volume. Each is a JSON file in MOUNT/.lunfs-schedules, named after a
// hash of its directory and name, with a lock file beside it. Only root can change them, because
// root acts on them. A file is replaced whole, so it can be read without the lock.
//
//   version                 1
//   directory, name         the directory is relative to the mount point
//   id, first, volume       of a VM: see fs/trees/tool_locate.h
//   interval_seconds, keep
//   added, last_attempt, last_success      seconds since 1970; 0: never
//   node, message, failed   of the last attempt
//   pending                 the name of a snapshot that is being created, or was when its run died
//   moved_from              the hash that it had before its last move, if any
//   snapshots               [{name, identity}] that the schedule has created, the oldest first
//
// Functions that return false have put a sentence into `why`.
#pragma once

#include <limits.h>

#include "fs/trees/tool_tree.h"

struct json_object;
struct paths;

enum { SCHEDULE_ID_BYTES = 33 };

struct schedule_store {
    const char *mount;
    char path[PATH_MAX];
    struct tool_directory folder; // not open if the volume has no schedules
};

struct schedule {
    struct schedule_store *store;
    char id[SCHEDULE_ID_BYTES];
    int lock;                   // negative without it
    struct json_object *record; // NULL: there is no such schedule
};

// `mount` must outlive the store. Close in any case.
bool schedule_store_open(struct schedule_store *store, const char *mount, bool creates,
                         struct text *why);
void schedule_store_close(struct schedule_store *store);
bool schedule_store_list(const struct schedule_store *store, struct paths *ids, struct text *why);

void schedule_id_of(const char *directory, const char *name, char id[SCHEDULE_ID_BYTES]);
void schedule_init(struct schedule *schedule, struct schedule_store *store, const char *id);
void schedule_deinit(struct schedule *schedule); // unlocks
// Reads the record, or reads it again.
bool schedule_load(struct schedule *schedule, struct text *why);
// Excludes all nodes. The lock ends with the last process that has the descriptor.
bool schedule_lock(struct schedule *schedule, struct text *why);
// The same without waiting. `*is_busy`: it failed only because of another process.
bool schedule_try_lock(struct schedule *schedule, bool *is_busy, struct text *why);
// These two need the lock, and are durable.
bool schedule_save(const struct schedule *schedule, struct text *why);
bool schedule_remove(const struct schedule *schedule, struct text *why);
// Adds the absolute path of its directory.
void schedule_add_path(const struct schedule *schedule, struct text *path);

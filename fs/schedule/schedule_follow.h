// SPDX-License-Identifier: Apache-2.0
// A VM's schedules go by its ID (rule 99); those of other directories go by the path. Functions
// that return false have put a sentence into `why`.
#pragma once

#include <stdbool.h>

#include "fs/schedule/schedule_store.h"

enum schedule_tie {
    SCHEDULE_AT_HOME, // its path leads to its directory, or it goes by the path
    SCHEDULE_ASTRAY,  // the VM was renamed, moved or deleted
    SCHEDULE_COPIED,  // it has come with a copy of its volume, and belongs to the original's VM
};
enum schedule_tie schedule_find_tie(const struct schedule *schedule);

// As schedule_add_path, but a VM that was renamed since the last run is at its present path.
void schedule_add_present_path(const struct schedule *schedule, struct text *path);

// In memory: from now on the schedule belongs to the directory that is at its path.
void schedule_tie(struct schedule *schedule);

// Loads the schedule `name` of `directory`, which is relative to the mount point. If there is none,
// `schedule` is a free place for it. With `takes_astray`, one whose VM has left that path counts.
bool schedule_find(struct schedule *schedule, struct schedule_store *store, const char *directory,
                   const char *name, bool takes_astray, struct text *why);

// The same for the VM with this ID, wherever it has gone. If there is none, the record is NULL.
bool schedule_find_by_id(struct schedule *schedule, struct schedule_store *store, const char *id,
                         const char *name, struct text *why);

// Gives a loaded schedule to the directory `path`, on any volume, in the place of one of its name
// there. If it is interrupted, both schedules exist until it is repeated.
bool schedule_move(struct schedule *schedule, const char *path, struct text *why);

// Brings the schedules of the VM at `path` there from all volumes, and ties those of earlier
// releases to it.
bool schedule_gather(const char *path, struct text *why);

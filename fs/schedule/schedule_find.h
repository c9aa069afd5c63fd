// SPDX-License-Identifier: Apache-2.0
// A schedule's directory, and a directory's schedule. A VM's schedules go by its ID (rule 99);
// those of other directories go by the path. Functions that return false have put a sentence into
// `why`.
#pragma once

#include <stdbool.h>

#include "fs/schedule/schedule_store.h"

// Only the first two are run.
enum schedule_place {
    SCHEDULE_PRESENT,   // or it goes by the path
    SCHEDULE_LOST,      // the VM was removed without lunvm, or has moved to a volume not here
    SCHEDULE_COPIED,    // it has come with a copy of its volume, and belongs to the original's VM
    SCHEDULE_ELSEWHERE, // the VM is in the trash, or was last on a volume that this host lacks
};
// Whether the record names its directory's present path. Searches nothing.
bool schedule_is_at_its_path(const struct schedule *schedule);
bool schedule_is_copied(const struct schedule *schedule);
// `path` gets the directory of one that is present, and otherwise the recorded one. Unless it
// `is_thorough`, it may go by an earlier search, and take a VM that has just moved for lost.
enum schedule_place schedule_locate(struct schedule *schedule, bool is_thorough,
                                    char path[PATH_MAX]);

// False unless the directory is a VM's.
bool schedule_identify_vm(const char *path, struct persistent_id *id);
// In memory: from now on the schedule belongs to the directory that is at its path.
void schedule_tie(struct schedule *schedule);

// Whether certainly no member of the volume has release 0.4.0, which does not look in the store.
bool schedule_volume_is_upgraded(const char *path);

struct schedule_wish {
    const char *mount, *path, *name;
    const char *id; // unless it is "", the schedule of this VM, wherever that has gone
    bool adds;      // otherwise one whose VM has left that path counts too
};
// Locks and loads the schedule. If there is none, the record is NULL, and for a wish that `adds`
// the place for one is locked.
bool schedule_take(struct schedule *schedule, const struct schedule_wish *wish, struct text *why);

// SPDX-License-Identifier: Apache-2.0
// `lunvm settings save` and `restore`: the store's records (store/archive.h), and beside them the
// settings of high availability, the snapshot schedules and the replication jobs. What returns
// false has put one sentence into `why`.
#pragma once

#include "hypervisor/store/archive.h"

// `*count` gets the number of settings.
bool settings_file_save(const char *path, bool skips_ha, size_t *count, struct text *why);
// The file may be a pipe, and is checked as a whole first. A VM that is gone is no failure.
bool settings_file_restore(const char *path, const struct archive_restoring *how, bool skips_ha,
                           struct text *why);

// The same in memory. The first result is the caller's, or NULL; the second gives a phrase. The
// third takes what has been checked, and `path` only for messages.
struct json_object *settings_collect(struct text *why);
bool settings_check(struct json_object *file, struct text *problem);
bool settings_restore(const char *path, struct json_object *file,
                      const struct archive_restoring *how, bool skips_ha, struct text *why);

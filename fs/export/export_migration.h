// SPDX-License-Identifier: Apache-2.0
// An export with --migratable: it answers its front end at all times, and owns the disk only while
// rings run. ownership.h decides; this file opens and closes what the rings need.
//
//   standby   the file is open for reading; only the disk's size and sector size are known
//   owner     as any other export. An image's metadata is read after each take-over.
//
// On the metadata thread, except export_migration_handle.
#pragma once

#include <stdbool.h>

#include "fs/export/export.h"
#include "fs/export/vhost/vhost_owner.h"

struct export;

// As export_open and export_close. The second also frees export->migration.
int export_migration_open(struct export *export, bool resumes, const char **why);
int export_migration_close(struct export *export);

enum export_ownership export_migration_state(const struct export *export);

// Handles one event, with the result of a vhost_event_handler. Waits.
int export_migration_run(struct export *export, enum vhost_event event,
                         const struct vhost_position *position);

// The server's thread; `context` is the export. Waits for the metadata thread.
vhost_event_handler export_migration_handle;

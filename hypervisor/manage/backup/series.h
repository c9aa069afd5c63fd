// SPDX-License-Identifier: Apache-2.0
// The backups that one job has made of one VM. They lie in a directory of a place with their
// catalog, so that they can be listed and restored without the volume:
//
//   PLACE/SERIES/catalog.json   "job", "vm", "vm_id", "directory", "backups", "discard"
//                ID.backup      a stream of storage/backup.h
//                lock           held while the catalog is changed
//
// A backup has "id", "time", "node", "full", "bytes", "snapshot", "crash_consistent", "verified"
// and "problem". "discard" has the IDs of files that are not complete yet, or no longer wanted. No
// other file is ever deleted, so a catalog that is lost or damaged costs no backup.
//
// Release 0.3.0 writes neither "vm_id" nor "node", and keeps them. What returns false has put one
// sentence into `why`.
#pragma once

#include <stddef.h>

#include "hypervisor/manage/backup/retention.h"
#include "hypervisor/store/json_folder.h"

enum { SERIES_WHY_BYTES = 2 * PATH_MAX + 1024 };

struct series {
    struct json_folder folder;
    struct json_object *catalog;
    int lock;
};

void series_close(struct series *series);
#define SERIES(name)                                                                               \
    __attribute__((cleanup(series_close))) struct series name = {.folder.descriptor = -1,          \
                                                                 .lock = -1}

// Adds the names of the place's directories that have a catalog.
bool series_list(const struct json_folder *place, struct paths *ids, struct text *why);
// With `creates`, one that is missing is made, and is empty.
bool series_open(struct series *series, const struct json_folder *place, const char *id,
                 bool creates, struct text *why);
// Locks it, and reads the catalog again. Unless it `waits`, it fails if the lock is held.
bool series_lock(struct series *series, bool waits, struct text *why);
// Opens the series that has this backup.
bool series_find(struct series *series, const struct json_folder *place, const char *backup,
                 size_t *index, struct text *why);

size_t series_count(const struct series *series);
struct json_object *series_at(const struct series *series, size_t index);
void series_add_path(const struct series *series, const char *backup, struct text *path);
// An element for each backup, by the catalog; the caller frees them.
struct retention_backup *series_summarize(const struct series *series);

// Sets "problem" of each backup whose file is missing or has another size. Returns how many of
// them had none before.
size_t series_check_sizes(struct series *series);
// Reads the backup's file, and sets its "verified" or "problem", in memory. The backup before it
// must be its base.
bool series_verify(struct series *series, size_t index, struct text *why);

// --- with the lock -------------------------------------------------------------------------------

bool series_save(const struct series *series, struct text *why);
// Before the file of a new backup is written.
bool series_announce(struct series *series, const char *backup, struct text *why);
// Once it is complete: appends it, in memory, with what the file says about itself.
bool series_append(struct series *series, const char *backup, struct text *why);
// Takes backups out of the catalog, in memory.
void series_discard(struct series *series, size_t first, size_t count);
// Saves the catalog, and deletes the files that it discards, each once a stored catalog says so.
bool series_clean(struct series *series, struct text *why);
// Deletes all backups, and then the directory.
bool series_delete(struct series *series, struct text *why);

// SPDX-License-Identifier: Apache-2.0
// The backups that one job has made of one VM, and their catalog:
//
//   SERIES/catalog.json   "job", "vm", "vm_id", "identity", "directory", "backups", "discard"
//          lock           held while the catalog is changed
//          doubted        with restic: a reader has found damage in this series or another
//          ID.backup      on a share: a stream of storage/backup.h
//          ID.times       with restic: the times of its bands
//          ID.damaged     what a reader has found. It needs no lock, and outlives the catalog.
//
// A backup says of itself the catalog's first five members, and "series", "id", "number", "time",
// "stamp", "node", "snapshot", "excluded" and "crash_consistent". So the catalog is only a cache of
// that, with "full", "bytes", "verified" and "problem" for each. "discard" has the IDs of backups
// that are not complete yet, or no longer wanted; the latter are also in "given_up". A backup has
// the time "deleted" and a "grace" while a user's deletion can be undone (deletion.h). "doubted"
// says that damage has been found since a new backup was last read whole, and "deleted_newest"
// names the job's last backup if a user has deleted it. A backup is "absent" if its only problem is
// that restic has not listed it. "volume" is the UUID of the volume on which a catalog of restic
// was written.
//
// On an append-only share the streams alone are stored, and the other files lie on the volume, as
// those of restic do.
//
// The backups that release 0.3.0 has stored say nothing of themselves but their snapshots.
// What returns false has put one sentence into `why`.
#pragma once

#include "base/jobs/job_policy.h"
#include "hypervisor/manage/backup/repository.h"

#define SERIES_CATALOG "catalog.json"
#define SERIES_STREAM  ".backup"
#define SERIES_TIMES   ".times"
#define SERIES_DAMAGE  ".damaged"
#define SERIES_LOCK    "lock"
#define SERIES_DOUBT   "doubted"
#define SERIES_NO_BASE "the backup that it depends on is missing"

enum { SERIES_WHY_BYTES = 2 * PATH_MAX + 1024 };

struct series {
    struct repository *repository;
    char id[NAME_MAX + 1];
    struct json_folder folder; // closed if restic has the series, and this cluster no catalog of it
    struct json_object *catalog;
    int lock;
    // Backups that the stored catalog lacks, and those that it does not know to be damaged.
    size_t found_count, damaged_count;
};

void series_close(struct series *series);
#define SERIES(name)                                                                               \
    __attribute__((cleanup(series_close))) struct series name = {.folder.descriptor = -1,          \
                                                                 .lock = -1}

// IDs become the names of files, and a place is not as well guarded as the volume.
bool series_is_id(const char *id);
bool series_is_backup_id(const char *id);

bool series_list(const struct repository *repository, struct paths *ids, struct text *why);
// With `creates`, one that is missing is made, and is empty. A catalog that is lost, damaged or
// behind is completed in memory.
bool series_open(struct series *series, struct repository *repository, const char *id, bool creates,
                 struct text *why);
// Makes the folder of its catalog, if that is not open.
bool series_make_folder(struct series *series, struct text *why);
// Locks it, and reads the catalog again. Unless it `waits`, it fails if the lock is held.
bool series_lock(struct series *series, bool waits, struct text *why);
// The same as series_open, and then series_reveal.
bool series_open_all(struct series *series, struct repository *repository, const char *id,
                     struct text *why);
// Opens the series that has this backup, likewise.
bool series_find(struct series *series, struct repository *repository, const char *backup,
                 size_t *index, struct text *why);

size_t series_count(const struct series *series);
// NULL beyond the end, and if there is none.
struct json_object *series_at(const struct series *series, size_t index);
struct json_object *series_newest(const struct series *series);
// series_count if it has no such backup.
size_t series_index_of(const struct series *series, const char *backup);
size_t series_chain_start(const struct series *series, size_t index);
// The index after the last backup that depends on this one.
size_t series_chain_end(const struct series *series, size_t index);
bool series_discards(const struct series *series, const char *backup);
// An element for each backup, by the catalog; the caller frees them.
struct retention_backup *series_summarize(const struct series *series);

struct record_file series_file(const char *backup, const char *ending);
// Of its stream.
void series_add_path(const struct series *series, const char *backup, struct text *path);
// Adds the IDs of the backups that have a file with this ending.
bool series_list_files(const struct json_folder *folder, const char *ending, struct paths *ids,
                       struct text *why);

// Before a share ceases to be append-only: stores the catalogs there again.
bool series_return_catalogs(struct repository *repository, struct text *why);

// --- series_rebuild.c ----------------------------------------------------------------------------

// Enters the backups that the catalog lacks, in memory.
bool series_complete(struct series *series, struct text *why);
// Enters those that it discards and that the storage still has, as "discarded", in memory. Whoever
// lists or restores backups needs them, and no such catalog is saved.
bool series_reveal(struct series *series, struct text *why);
// Takes these IDs out of what it discards, and enters those that the storage has, in memory. It
// also undoes series_reveal.
bool series_reclaim(struct series *series, const struct paths *backups, struct text *why);
// Appends one that was announced and is complete, likewise.
bool series_append(struct series *series, const char *backup, struct text *why);

// --- series_read.c -------------------------------------------------------------------------------

// Sets "problem" of each backup that is missing or has another size, or that a reader has found
// damaged, in memory.
void series_check(struct series *series);
// Reads the backup and those that it depends on, and finishes the target, whose `why` it uses. Sets
// their "verified" or "problem" in memory, and records damage.
bool series_restore(struct series *series, size_t index, struct backup_target *target);
// The same for that backup alone, into nothing. `only_new` is as in struct repository_type.
bool series_verify(struct series *series, size_t index, bool only_new, struct text *why);
// For any other reader.
void series_record_damage(struct series *series, size_t index, const char *problem);
// The same by the path of a stream, which need not be a job's.
void series_record_damage_of_file(const char *path, const char *problem);

// --- with the lock -------------------------------------------------------------------------------

bool series_save(const struct series *series, struct text *why);
// Before a new backup is written.
bool series_announce(struct series *series, const char *backup, struct text *why);
// Takes backups out of the catalog, in memory.
void series_discard(struct series *series, size_t first, size_t count);
// Saves the catalog, and deletes what it discards, unless that is left to repository_sweep.
bool series_clean(struct series *series, struct text *why);
// The same for all of its backups, and then for the directory.
bool series_delete(struct series *series, struct text *why);
// The steps of those two: the files of what is discarded, and those of a series without backups.
bool series_remove_discarded(struct series *series, struct text *why);
bool series_remove(struct series *series, struct text *why);

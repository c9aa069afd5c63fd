// SPDX-License-Identifier: Apache-2.0
// An open place for backups: a share with our own files, or a repository of restic. Both have
// series with catalogs (series.h). Those of restic lie on the volume, in .lunvm/catalogs/ID. What
// returns false has put one sentence into `why`.
#pragma once

#include "fs/protocol/persistent_id.h"
#include "hypervisor/manage/places/place.h"
#include "hypervisor/storage/restic/restic.h"
#include "hypervisor/storage/restoring/backup_target.h"

struct repository;
struct series;

// One new backup.
struct backup_order {
    const char *vm_id, *directory, *snapshot;
    const char *base;             // the snapshot of the series' newest backup, or NULL
    const struct paths *excluded; // IDs of disks
    bool compresses;
    struct json_object *about; // what it is to say of itself (series.h)
};

enum repository_sweep {
    SWEEP_IF_DUE,     // frees space at most once a day
    SWEEP_IF_DELETED, // if a backup has gone
    SWEEP_ALWAYS,
};

struct repository_type {
    bool has_chains; // otherwise each backup stands alone, but may share data with any other
    // Both add IDs. Series that have a catalog need not be among them.
    bool (*list_series)(const struct repository *repository, struct paths *ids, struct text *why);
    bool (*list_backups)(const struct series *series, struct paths *ids, struct text *why);
    // What it says of itself, with "bytes", "snapshot" and in a chain "since"; the caller's, or
    // NULL.
    struct json_object *(*describe)(const struct series *series, const char *id, struct text *why);
    // What is wrong with a backup of the catalog at a glance, or NULL.
    const char *(*glance)(const struct series *series, struct json_object *backup);
    bool (*write)(const struct series *series, const struct backup_order *order, struct text *why);
    // Gives the target this one backup. With `only_new`, it has just been written, and what it
    // shares with older ones may be left out. A salvage can succeed with damage.
    bool (*read)(const struct series *series, size_t index, bool only_new,
                 struct backup_target *target, bool *is_damaged);
    // Deletes what the catalogs discard. NULL if a backup is a file of its series. No series is
    // locked.
    bool (*sweep)(struct repository *repository, enum repository_sweep when, struct text *why);
};

extern const struct repository_type share_repository, restic_repository;

struct repository {
    const struct repository_type *type;
    struct place place;        // of one that is given by its path, only `path`
    struct json_folder folder; // of the series; closed if restic has no catalogs yet
    // Of an append-only share, which cannot replace a file. Closed while there are none.
    bool keeps_catalogs_apart;
    struct json_folder catalogs;
    // Of restic:
    struct restic restic;        // the caller may set its `stop` before it is opened
    struct json_object *series;  // by series and by backup, what restic_snapshots_list has given
    struct json_object *listed;  // all of that, also what is no backup
    struct json_object *written; // the manifest of the bands that were written last
    char volume_uuid[PERSISTENT_ID_BYTES]; // of the catalogs
    bool has_read_index;                   // from the repository, not from the cache
    bool checks_old_data; // this run has read a backup whole, in its turn or after damage
    uint64_t waited_ms;   // for the locks of others
    int lock;             // shared; exclusive during a sweep
};

void repository_close(struct repository *repository);
#define REPOSITORY(name)                                                                           \
    __attribute__((cleanup(repository_close))) struct repository name = {                          \
        .folder.descriptor = -1, .catalogs.descriptor = -1, .lock = -1}

enum repository_use {
    REPOSITORY_LIST, // changes nothing, reads no backup, and waits for no sweep
    REPOSITORY_USE,
};

// `place` is a name, or the path of a share.
bool repository_open(struct repository *repository, const char *place, enum repository_use use,
                     struct text *why);
// Whether this host could open the place with this name now.
bool repository_is_in_reach(const char *name);
bool repository_sweep(struct repository *repository, enum repository_sweep when, struct text *why);

// Opens .lunvm/catalogs/ID on the volume of the place's record.
bool repository_open_catalogs(const struct repository *repository, struct json_folder *folder,
                              enum repository_use use, struct text *why);
// For repository_open, once the place is loaded.
bool restic_repository_open(struct repository *repository, enum repository_use use,
                            struct text *why);
// Snapshots that are no backups. They stay if another command uses the repository, or it is
// append-only.
bool restic_repository_forget(struct repository *repository, const struct paths *restic_ids,
                              struct text *why);
// restic's ID of a backup, or NULL.
const char *restic_repository_find(const struct series *series, const char *backup);

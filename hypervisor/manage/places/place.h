// SPDX-License-Identifier: Apache-2.0
// Places: directories, devices and sites outside the volumes that root has registered under a name.
// The API passes only such names (docs/internals/web.md).
//
// What returns false has put one sentence into `why`.
#pragma once

#include "base/host/paths.h"
#include "hypervisor/store/record.h"

#define PLACE_MARK "lunvm-backups.json"

enum place_kind {
    PLACE_BACKUP,
    PLACE_DATASTORE,
    PLACE_VMFS,
    PLACE_SITE,
    PLACE_RESTIC,
    PLACE_KINDS
};
extern const char *const place_kind_names[PLACE_KINDS];

enum { PLACE_ID_BYTES = 17, PLACE_SECRET_BYTES = 1025 };

struct place {
    struct json_object *stored;
    char name[RECORD_KEY_BYTES];
    char kind[RECORD_NAME_BYTES];
    char path[PATH_MAX];     // of a site: a directory there; of restic: its address
    char id[PLACE_ID_BYTES]; // of backups; also in the file PLACE_MARK of the directory
    // Of backups: the cluster adds to it, and never deletes there. `lunvm catalog expire` does that
    // on the server.
    bool append_only;
    // Of a site:
    struct paths hosts;
    char user[NAME_MAX + 1], ssh_config[PATH_MAX];
    // Of restic, which also uses `id` and `ssh_config`:
    char key[PLACE_SECRET_BYTES], access_key[PLACE_SECRET_BYTES], secret_key[PLACE_SECRET_BYTES];
    char region[NAME_MAX + 1], ca_file[PATH_MAX];
    char volume[PATH_MAX]; // that has its record; not stored
};

extern const struct layout place_layout;

void place_release(struct place *place);
#define PLACE(name) __attribute__((cleanup(place_release))) struct place name = {.stored = NULL}

// PLACE_KINDS for one of a newer release.
enum place_kind place_kind_of(const struct place *place);
// To show or compare it, whatever its kind.
bool place_read(struct place *place, const char *name, struct text *why);
// Fails if it is of another kind. PLACE_DATASTORE also accepts PLACE_VMFS, and PLACE_BACKUP
// PLACE_RESTIC. A site or a place for backups that came with a copy of a volume is refused (rule
// 105).
bool place_load(struct place *place, const char *name, enum place_kind kind, struct text *why);

// The options of `place add`. Those after `where` may be NULL.
struct place_wish {
    enum place_kind kind;
    const char *where, *ssh_config;
    const char *key_file, *credentials, *ca_file; // of restic
    bool must_exist;                              // no repository is created or written to
    bool is_append_only;
    void (*say)(const char *sentence); // gets a new key
    void (*warn)(const char *sentence);
};

// Checks it on this host, and stores the new place. A directory for backups gets its mark, unless
// it has one, and a repository is created. If a job could not use a place that exists already, that
// is only a warning, because a restore may still work.
bool place_add(const char *name, const struct place_wish *wish, struct text *why);
// Of a place for backups. It does not touch the place.
bool place_set_append_only(const char *name, bool is_append_only, struct text *why);

// Fails if the directory does not answer within a few seconds.
bool place_check_answers(const char *path, struct text *why);
// Fails for a directory on a lunfs volume or on the root file system.
bool place_check_apart(const char *path, struct text *why);
// Fails unless the directory has the mark that it had when it was registered. So backups never go
// to the empty mount point of a file system that is not mounted. Checks that it answers.
bool place_open_backups(const struct place *place, struct json_folder *folder, struct text *why);
// Opens any directory that has a mark. Needs no volume, and has no time limit.
bool place_open_directory(const char *path, struct json_folder *folder, struct text *why);

// Resolves `below`, and fails unless the result is in the datastore's directory.
bool place_resolve(const struct place *datastore, const char *below, char path[PATH_MAX],
                   struct text *why);
// Adds [USER@]HOST[,HOST...]:/DIRECTORY for a site, and the path for the others.
void place_add_address(const struct place *place, struct text *address);

// Random hexadecimal digits.
void place_make_id(char id[PLACE_ID_BYTES]);

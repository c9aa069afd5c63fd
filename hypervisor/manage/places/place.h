// SPDX-License-Identifier: Apache-2.0
// Places: directories, devices and sites outside the volumes that root has registered under a name.
// The API passes only such names (docs/internals/web.md).
//
// What returns false has put one sentence into `why`.
#pragma once

#include "base/host/paths.h"
#include "hypervisor/store/record.h"

#define PLACE_MARK "lunvm-backups.json"

enum place_kind { PLACE_BACKUP, PLACE_DATASTORE, PLACE_VMFS, PLACE_SITE, PLACE_KINDS };
extern const char *const place_kind_names[PLACE_KINDS];

enum { PLACE_ID_BYTES = 17 };

struct place {
    struct json_object *stored;
    char name[RECORD_KEY_BYTES];
    char kind[RECORD_NAME_BYTES];
    char path[PATH_MAX];     // of a site: a directory there
    char id[PLACE_ID_BYTES]; // of backups; also in the file PLACE_MARK of the directory
    // Of a site:
    struct paths hosts;
    char user[NAME_MAX + 1], ssh_config[PATH_MAX];
};

extern const struct layout place_layout;

void place_release(struct place *place);
#define PLACE(name) __attribute__((cleanup(place_release))) struct place name = {.stored = NULL}

// PLACE_KINDS for one of a newer release.
enum place_kind place_kind_of(const struct place *place);
// To show or compare it, whatever its kind.
bool place_read(struct place *place, const char *name, struct text *why);
// Fails if it is of another kind. PLACE_DATASTORE also accepts PLACE_VMFS. A site or a place for
// backups that came with a copy of a volume is refused (rule 105).
bool place_load(struct place *place, const char *name, enum place_kind kind, struct text *why);

// Checks `where` on this host, and stores the new place. `ssh_config` may be NULL. A directory for
// backups gets its mark, unless it has one.
bool place_add(const char *name, enum place_kind kind, const char *where, const char *ssh_config,
               struct text *why);

// Fails unless the directory has the mark that it had when it was registered. So backups never go
// to the empty mount point of a file system that is not mounted. Also fails if it does not answer
// within a few seconds.
bool place_open_backups(const char *name, struct json_folder *folder, struct text *why);
// Opens any directory that has a mark. Needs no volume, and has no time limit.
bool place_open_directory(const char *path, struct json_folder *folder, struct text *why);

// Resolves `below`, and fails unless the result is in the datastore's directory.
bool place_resolve(const struct place *datastore, const char *below, char path[PATH_MAX],
                   struct text *why);
// Adds [USER@]HOST[,HOST...]:/DIRECTORY for a site, and the path for the others.
void place_add_address(const struct place *place, struct text *address);

// Random hexadecimal digits.
void place_make_id(char id[PLACE_ID_BYTES]);

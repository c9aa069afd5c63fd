// SPDX-License-Identifier: Apache-2.0
// Places: directories, devices and sites outside the volumes that root has registered under a name.
// The API passes only such names (docs/internals/web.md). A place's record has "kind", "path", and
//
//   of backups:   "id", which is also in the file PLACE_MARK of the directory
//   of a site:    "hosts", "user" and "ssh_config"; its path is a directory at that site
//
// What returns false has put one sentence into `why`.
#pragma once

#include "hypervisor/store/record.h"

#define PLACE_MARK "lunvm-backups.json"

enum place_kind { PLACE_BACKUP, PLACE_DATASTORE, PLACE_VMFS, PLACE_SITE, PLACE_KINDS };
extern const char *const place_kind_names[PLACE_KINDS];

// PLACE_KINDS for one of a newer release.
enum place_kind place_kind_of(const struct record *place);
// Fails if it is of another kind. PLACE_DATASTORE also accepts PLACE_VMFS. A site or a place for
// backups that came with a copy of a volume is refused (rule 105).
bool place_load(struct record *place, const char *name, enum place_kind kind, struct text *why);

// Checks `where` on this host, and fills a new record. `ssh_config` may be NULL. A directory for
// backups gets its mark, unless it has one.
bool place_define(struct record *place, enum place_kind kind, const char *where,
                  const char *ssh_config, struct text *why);

// Fails unless the directory has the mark that it had when it was registered. So backups never go
// to the empty mount point of a file system that is not mounted. Also fails if it does not answer
// within a few seconds.
bool place_open_backups(const char *name, struct json_folder *folder, struct text *why);
// Opens any directory that has a mark. Needs no volume, and has no time limit.
bool place_open_directory(const char *path, struct json_folder *folder, struct text *why);

// Resolves `below`, and fails unless the result is in the datastore's directory.
bool place_resolve(const struct record *datastore, const char *below, char path[PATH_MAX],
                   struct text *why);
// Adds [USER@]HOST[,HOST...]:/DIRECTORY for a site, and the path for the others.
void place_add_address(const struct record *place, struct text *address);

enum { PLACE_ID_BYTES = 17 };
// Random hexadecimal digits.
void place_make_id(char id[PLACE_ID_BYTES]);

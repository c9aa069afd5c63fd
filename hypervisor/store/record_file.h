// SPDX-License-Identifier: Apache-2.0
// The file of a record: a JSON object with a "version", in a folder that only root can change.
#pragma once

#include <stdbool.h>

struct json_object;

#define RECORD_ROOT ".lunvm" // in a volume

enum { RECORD_VERSION = 1 }; // the member "version" of every record

// Opens VOLUME/.lunvm/BELOW. Negative with errno; EPERM if a user has made the folder.
int record_folder_open(const char *volume, const char *below, bool creates);

// The caller's; NULL with errno, which is EBADMSG if it is damaged, and EPROTO if a later release
// has written it.
struct json_object *record_read(int folder, const char *name);
// The same, but a missing version counts as the first.
struct json_object *record_read_unversioned(int folder, const char *name);

// Replaces it durably; on a full volume too, unless it is new or has grown much
// (base/space/full_volume.h). The caller excludes other writers. False with errno.
bool record_write(int folder, const char *name, struct json_object *record);
// The same for one that grows and changes often on a full volume (spared_file.h).
bool record_write_spared(int folder, const char *name, struct json_object *record);
// The same for a file in /run.
bool record_write_volatile(int folder, const char *name, struct json_object *record);
const char *record_error_text(int error);

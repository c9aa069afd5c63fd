// SPDX-License-Identifier: Apache-2.0
// The ID that a directory or file has for life (rule 99).
//
// Its native ID is a hash of its inode number and birth time, keyed with the volume's random UUID.
// So it has one from its first moment, whichever program or release has made it; a rename keeps it;
// and every copy, also on a copy of the volume, has another.
//
// A move to another volume and a fail-over give it the ID of its predecessor. That is recorded in
// an extended attribute whose name contains the native ID:
//
//   trusted.lunfs.id.NATIVE = "ID FIRST"
//
// Only root can set that, and on a copy it has no meaning. The daemon serves the result as
// PERSISTENT_ID_NAME, in the same form, so that any user can read it with one request.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/protocol/file_identity.h"

#define PERSISTENT_ID_NAME   "system.lunfs.id"
#define PERSISTENT_ID_PREFIX "trusted.lunfs.id."

enum {
    PERSISTENT_ID_BYTES = 37,
    PERSISTENT_ID_VALUE_BYTES = PERSISTENT_ID_BYTES + FILE_IDENTITY_TEXT_BYTES
};

struct persistent_id {
    char text[PERSISTENT_ID_BYTES]; // a UUID in lower case
    // The file identity that it had on its first volume. Backups and graphs name it.
    char first[FILE_IDENTITY_TEXT_BYTES];
};

// `file` may be an O_PATH descriptor, also of another file system. 0 or -errno.
int persistent_id_read(int file, struct persistent_id *id);
// The same for a path, whose symbolic links are followed.
int persistent_id_read_path(const char *path, struct persistent_id *id);
// As file_identity_read, but of the file on its first volume.
int persistent_id_read_first(int file, struct file_identity *identity);
// The ID that it had before any was given to it. No other file has that one. Needs root.
int persistent_id_read_native(int file, struct persistent_id *id);
// The ID that the file has on the volume `uuid`, of which its volume is a copy. Needs root.
int persistent_id_read_original(int file, const uint8_t uuid[16], struct persistent_id *id);
// From now on it has this ID; durable with the file's next fsync. Needs root. 0 or -errno.
int persistent_id_give(int file, const struct persistent_id *id);
// No copy of a file gets such an attribute.
bool persistent_id_is_attribute(const char *name);

// Accepts capital letters, and blanks around the ID. False if it is none.
bool persistent_id_parse(const char *typed, char text[PERSISTENT_ID_BYTES]);
// The ID of something that belongs to `owner` and has no record of one: the same for the same
// `key`.
void persistent_id_derive(const char *owner, const char *key, char text[PERSISTENT_ID_BYTES]);
// The ID in `heir`, a copy of `owner`, of what has the ID `id` there. A copy of that copy gets the
// same from either, so a record may stem from any generation. `id` is as persistent_id_parse
// gives it, and may be `text`.
void persistent_id_inherit(const char *id, const char *owner, const char *heir,
                           char text[PERSISTENT_ID_BYTES]);
void persistent_id_make(char text[PERSISTENT_ID_BYTES]); // a random one

// --- for the daemon ------------------------------------------------------------------------------

void persistent_id_native(const uint8_t uuid[16], const struct file_identity *identity,
                          struct persistent_id *id);
// Of an attribute's value. False if that is damaged; `id` is unchanged then.
bool persistent_id_decode(const char *value, size_t length, struct persistent_id *id);
void persistent_id_encode(const struct persistent_id *id, struct text *value);

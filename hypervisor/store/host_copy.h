// SPDX-License-Identifier: Apache-2.0
// What a host has last read of a record (`host_copy` in kinds.h), for the time when the store is
// out of reach. Touches no volume.
#pragma once

#include "hypervisor/store/record.h"

struct host_copy {
    struct json_object *value; // NULL: there is none
    char volume[PATH_MAX];
    char store_id[PERSISTENT_ID_BYTES]; // empty if release 0.3.0 has made the copy
    bool is_unreadable;                 // there is a file, but it has given no value
};

void host_copy_release(struct host_copy *copy);
#define HOST_COPY(name)                                                                            \
    __attribute__((cleanup(host_copy_release))) struct host_copy name = {.value = NULL}

void host_copy_read(const struct record_kind *kind, struct host_copy *copy);
// Writes only if it differs. False with errno.
bool host_copy_keep(const struct record_kind *kind, const struct host_copy *copy);
void host_copy_remove(const struct record_kind *kind);
// False with a sentence in `why` if it `is_unreadable`.
bool host_copy_check(const struct record_kind *kind, const struct host_copy *copy,
                     struct text *why);
// Sets `*copy` to the record as it is now.
void host_copy_of(const struct record *record, struct host_copy *copy);

// Makes the copy equal to a record that has just been found, or found missing.
bool host_copy_follow(const struct record *record, struct text *why);

// As one object, which is the caller's, and back. A copy that release 0.3.0 has stored
// lacks "store".
struct json_object *host_copy_pack(const struct host_copy *copy);
void host_copy_unpack(struct json_object *packed, struct host_copy *copy);

// SPDX-License-Identifier: Apache-2.0
// VOLUME/.lunvm/store/home.json, by which a volume names the store's home.
#pragma once

#include <limits.h>

#include "base/host/paths.h"
#include "fs/protocol/persistent_id.h"
#include "hypervisor/store/layout.h"

#define SIGN_FOLDER "store"
#define SIGN_FILE   "home.json"

enum { SIGN_UUID_BYTES = PERSISTENT_ID_BYTES };

struct sign {
    struct json_object *stored;
    char store[PERSISTENT_ID_BYTES]; // random; empty if there is no sign
    uint64_t founded_ms;
    uint64_t epoch;               // rises whenever the home changes
    char home[SIGN_UUID_BYTES];   // the volume's UUID
    char home_mount[PATH_MAX];    // for messages
    char volume[SIGN_UUID_BYTES]; // on which it was written; on a copy, that is the original
    struct paths sources;         // only in the home: the UUIDs of volumes that still have records
};

void sign_release(struct sign *sign);
#define SIGN(name) __attribute__((cleanup(sign_release))) struct sign name = {.epoch = 0}

// Replaces `*to` with what `from` says about the store and its home.
void sign_copy(struct sign *to, const struct sign *from);

// All return false, or a negative number, with a sentence in `why`. A missing sign is no error.
bool sign_read(const char *mount, struct sign *sign, struct text *why);
// A descriptor that holds the lock for the volume's sign.
int sign_lock(const char *mount, struct text *why);
bool sign_write(const char *mount, const struct sign *sign, struct text *why);

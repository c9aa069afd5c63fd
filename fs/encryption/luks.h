// SPDX-License-Identifier: Apache-2.0
// What lunfs has cryptsetup do. Key slot 0 of each LUN is for the host key, and the other slots of
// the first LUN are for the recovery key or passphrase.
//
// All that return false put a sentence into `why`.
#pragma once

#include "fs/encryption/host_key.h"
#include "fs/probe/luks_lun.h"

// Destroys what the block device holds, under the rules of occupied.h, and leaves it locked. With
// a `volume_key` it becomes the first LUN of `key_id`; with NULL a further one.
bool luks_format(const char *path, bool is_forced, const char *key_id, const struct host_key *key,
                 const unsigned char *volume_key, struct luks_lun *lun, struct text *why);

bool luks_check_key(const struct luks_lun *lun, const struct host_key *key, struct text *why);
// Sets `lun->map`, unless it has one, and renews this host's copy of the header.
bool luks_open(struct luks_lun *lun, const struct host_key *key, struct text *why);
// Opens the locked LUNs of `key_id` or, if both are NULL, all for which this host has a key. It
// continues after a failure.
bool luks_open_all(const char *key_id, const struct host_key *key, struct text *why);
// Lets the map follow the LUN's size.
bool luks_resize(const struct luks_lun *lun, const struct host_key *key, struct text *why);

// The host key, from a passphrase of the first LUN.
bool luks_recover_key(const struct luks_lun *first, const char *passphrase, struct host_key *key,
                      struct text *why);
// A bit for each slot that has one.
bool luks_find_passphrases(const struct luks_lun *first, unsigned *slots, struct text *why);
// Adds one beside those in `slots`, and tries it. One that `is_random` is not stretched.
bool luks_add_passphrase(const struct luks_lun *first, const struct host_key *key, unsigned slots,
                         const char *passphrase, bool is_random, struct text *why);
// Removes those in `slots`, once the user has `passphrase`, which must still work afterwards.
bool luks_remove_passphrases(const struct luks_lun *first, const struct host_key *key,
                             unsigned slots, const char *passphrase, struct text *why);

// No volume with this UUID was found. Adds the cause to `why`, if encryption is one.
void luks_explain_missing(const char *uuid, struct text *why);

// Replaces the file PREFIX + `NAME.UUID.luks-header`, which is for `cryptsetup luksHeaderRestore`.
// A snapshot has the same UUID, and so the LUN's name counts. Only after its key has been checked.
bool luks_save_header(const struct luks_lun *lun, const char *prefix, struct text *why);
// The same for this host's copy, in HOST_KEY_FOLDER.
bool luks_keep_header(const struct luks_lun *lun, struct text *why);

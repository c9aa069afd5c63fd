// SPDX-License-Identifier: Apache-2.0
// The LUKS layer below the volume of `lunfs cluster init` and `join` (rule 149). A step that fails
// has printed why and returns false.
#pragma once

#include <stdint.h>

#include "fs/encryption/luks.h"

struct cli_call;
struct format_request;
struct setup_host;

// The mount option that tells a joining host how the others keep the key.
#define SETUP_UNLOCK_OPTION "x-lunfs.unlock="

// Checks --unlock, and for init adds it to the mount options. An exit code.
int setup_encryption_take_options(const struct cli_call *call, struct setup_host *host,
                                  bool is_init);

// The first LUN of the volume with this UUID, on `device` or, if that is NULL, anywhere. False,
// without a message, if that is not one which lunfs has encrypted.
bool setup_encryption_find(const char *device, const uint8_t uuid[16], struct luks_lun *lun);
// Opens it, with the recovery key if need be. A dry run leaves it locked. `key` is set only if this
// host has to store it.
bool setup_encryption_unlock(const struct cli_call *call, struct setup_host *host,
                             struct luks_lun *lun, struct host_key *key);
// Stores such a key, as --unlock or else the mount options say.
bool setup_encryption_keep_key(const struct cli_call *call, struct setup_host *host,
                               const struct luks_lun *lun, const struct host_key *key);

// Encrypts the planned volume's device, which then is the map.
bool setup_encryption_format(const struct cli_call *call, struct setup_host *host,
                             const struct format_request *request);
// The last step, so that no failure loses it: an encrypted volume that has no passphrase gets that
// of --key-file, or else `host->recovery_key`.
bool setup_encryption_finish(const struct cli_call *call, struct setup_host *host);

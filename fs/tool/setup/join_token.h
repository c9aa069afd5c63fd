// SPDX-License-Identifier: Apache-2.0
// The token that `lunfs cluster init` prints and `lunfs cluster join` takes.
//
//   "lunfs1-" base64url( volume UUID | nonce | sealed invitation | tag | CRC-32C )
//                            16          12                          16      4
//
// The invitation is compressed and sealed with AES-256-GCM. The sealing key is derived from the
// random `hash_key` in the volume's superblock, which only a host that can read the LUN knows. So
// the token alone does not reveal corosync's key, and the LUN alone does not either. The CRC only
// tells a copying mistake from a token for another volume. The time of issue is a skippable frame
// behind the compressed one, so a host of an earlier release can use the token too.
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/host/corosync_map.h"
#include "fs/tool/setup/corosync_conf.h"

struct geometry;

enum { INVITATION_OPTIONS_BYTES = 1024, KEY_DIGEST_BYTES = 32, JOIN_TOKEN_BYTES_MAX = 65536 };

struct invitation {
    char directory[PATH_MAX];
    char options[INVITATION_OPTIONS_BYTES]; // mount options besides those that every entry has
    // Empty if the joining host must be in the cluster already. `key` is then the key's SHA-256.
    char conf[COROSYNC_CONF_BYTES_MAX];
    uint8_t key[COROSYNC_KEY_BYTES_MAX];
    size_t key_bytes;
    int64_t issued_s; // since 1970; 0: the token is of a release that recorded no time
};

// The caller frees the token. NULL if the system has no random numbers or the cipher fails.
char *join_token_seal(const struct invitation *invitation, const struct geometry *volume);
// False if the text is not a whole token. Any text is safe input.
bool join_token_volume(const char *token, uint8_t uuid[16]);
// False unless the token was sealed for this volume and is unchanged.
bool join_token_open(const char *token, const struct geometry *volume,
                     struct invitation *invitation);

// SPDX-License-Identifier: Apache-2.0
// The key with which hosts unlock all LUNs of one volume (rule 149). It is a digest of the first
// LUN's volume key. So a host gets it from the recovery key, writes no header, and keeps it when a
// passphrase changes. HOST_KEY_FOLDER/ID.key has "plain KEY", or "clevis JWE" for a TPM or Tang.
//
// All that return false put a sentence into `why`.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <string.h>

struct text;

#define HOST_KEY_FOLDER "/etc/lunfs/keys"

enum { VOLUME_KEY_BYTES = 64 };

struct host_key {
    char digits[65]; // "" until it is known
};

static inline void host_key_wipe(struct host_key *key)
{
    explicit_bzero(key, sizeof(*key));
}
#define HOST_KEY(name) __attribute__((cleanup(host_key_wipe))) struct host_key name = {}

void host_key_derive(struct host_key *key, const unsigned char volume_key[VOLUME_KEY_BYTES]);

// A method is "file", "tpm", or a Tang server's URL with "#" and its key's thumbprint.
bool host_key_check_method(const char *method, struct text *why);
// Whether host_key_store could seal the key and read it back. Changes nothing.
bool host_key_try_method(const struct host_key *key, const char *method, struct text *why);
// Durably, and only after it has proved that the key can be read back.
bool host_key_store(const struct host_key *key, const char *id, const char *method,
                    struct text *why);
bool host_key_load(struct host_key *key, const char *id, struct text *why);
// "file", "clevis", "unreadable", or NULL if this host has no such key.
const char *host_key_kind(const char *id);
// Whether this host has ever stored a key.
bool host_key_any(void);
// A descriptor of HOST_KEY_FOLDER, which is created for root alone; or -1.
int host_key_open_folder(struct text *why);

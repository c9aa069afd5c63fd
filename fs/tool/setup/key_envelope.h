// SPDX-License-Identifier: Apache-2.0
// Hides corosync's new key from someone who records the network and has the old one. Each side has
// an X25519 key that is never stored, and SHAKE-256 stretches their secret over the key. It gives
// no authentication: that is corosync's.
#pragma once

#include <openssl/types.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/host/corosync_map.h"

struct json_object;

// The caller frees it with EVP_PKEY_free. NULL if the system has no random numbers.
EVP_PKEY *key_envelope_make_receiver(void);
// Adds the member "receiver" to a message.
bool key_envelope_announce(const EVP_PKEY *receiver, struct json_object *message);
// The envelope for whoever has sent that message; the caller's. NULL after a failure.
struct json_object *key_envelope_seal(struct json_object *announcement, const uint8_t *key,
                                      size_t key_bytes);
// The key's length; 0 if the envelope is for another receiver, or is malformed.
size_t key_envelope_open(EVP_PKEY *receiver, struct json_object *envelope,
                         uint8_t key[COROSYNC_KEY_BYTES_MAX]);
// Adds the member "digest", by which hosts compare their keys.
void key_envelope_add_digest(struct json_object *message, const uint8_t *key, size_t key_bytes);

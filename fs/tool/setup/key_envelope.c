// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/key_envelope.h"

#include <openssl/evp.h>
#include <openssl/sha.h>
#include <string.h>

#include "base/check.h"
#include "base/json.h"

enum { POINT_BYTES = 32 };

static void add_bytes(struct json_object *message, const char *name, const uint8_t *bytes,
                      size_t length)
{
    char digits[2 * COROSYNC_KEY_BYTES_MAX + 1];
    CHECK(OPENSSL_buf2hexstr_ex(digits, sizeof(digits), NULL, bytes, length, '\0') == 1);
    json_add_text(message, name, digits);
}

// 0 if they are malformed.
static size_t take_bytes(struct json_object *message, const char *name, uint8_t *bytes,
                         size_t capacity)
{
    size_t length = 0;
    return OPENSSL_hexstr2buf_ex(bytes, capacity, &length, json_text(message, name), '\0') == 1
               ? length
               : 0;
}

static bool add_point(const EVP_PKEY *pair, struct json_object *message, const char *name)
{
    uint8_t point[POINT_BYTES];
    size_t length = sizeof(point);
    if (EVP_PKEY_get_raw_public_key(pair, point, &length) != 1)
        return false;
    add_bytes(message, name, point, length);
    return true;
}

static bool agree(EVP_PKEY *own, struct json_object *message, const char *name,
                  uint8_t secret[POINT_BYTES])
{
    uint8_t point[POINT_BYTES];
    size_t length = take_bytes(message, name, point, sizeof(point));
    EVP_PKEY *other = EVP_PKEY_new_raw_public_key(EVP_PKEY_X25519, NULL, point, length);
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new(own, NULL);
    bool is_agreed = other != NULL && context != NULL && EVP_PKEY_derive_init(context) == 1 &&
                     EVP_PKEY_derive_set_peer(context, other) == 1 &&
                     EVP_PKEY_derive(context, secret, &length) == 1;
    EVP_PKEY_CTX_free(context);
    EVP_PKEY_free(other);
    return is_agreed;
}

// Hides the bytes, or reveals them. The other side's point is the member `name`.
static bool mask(EVP_PKEY *own, struct json_object *message, const char *name, uint8_t *bytes,
                 size_t length)
{
    uint8_t secret[POINT_BYTES], stream[COROSYNC_KEY_BYTES_MAX];
    EVP_MD_CTX *hash = EVP_MD_CTX_new();
    bool is_done = hash != NULL && agree(own, message, name, secret) &&
                   EVP_DigestInit_ex(hash, EVP_shake256(), NULL) == 1 &&
                   EVP_DigestUpdate(hash, secret, sizeof(secret)) == 1 &&
                   EVP_DigestFinalXOF(hash, stream, length) == 1;
    for (size_t i = 0; is_done && i < length; i++)
        bytes[i] ^= stream[i];
    EVP_MD_CTX_free(hash);
    OPENSSL_cleanse(secret, sizeof(secret));
    OPENSSL_cleanse(stream, sizeof(stream));
    return is_done;
}

EVP_PKEY *key_envelope_make_receiver(void)
{
    return EVP_PKEY_Q_keygen(NULL, NULL, "X25519");
}

bool key_envelope_announce(const EVP_PKEY *receiver, struct json_object *message)
{
    return add_point(receiver, message, "receiver");
}

void key_envelope_add_digest(struct json_object *message, const uint8_t *key, size_t key_bytes)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    add_bytes(message, "digest", SHA256(key, key_bytes, digest), sizeof(digest));
}

struct json_object *key_envelope_seal(struct json_object *announcement, const uint8_t *key,
                                      size_t key_bytes)
{
    CLEANUP_JSON struct json_object *envelope = json_object_new_object();
    uint8_t hidden[COROSYNC_KEY_BYTES_MAX];
    EVP_PKEY *sender = key_envelope_make_receiver();
    memcpy(hidden, key, key_bytes);
    bool is_sealed = sender != NULL && add_point(sender, envelope, "sender") &&
                     mask(sender, announcement, "receiver", hidden, key_bytes);
    if (is_sealed)
        add_bytes(envelope, "hidden", hidden, key_bytes);
    key_envelope_add_digest(envelope, key, key_bytes);
    OPENSSL_cleanse(hidden, sizeof(hidden));
    EVP_PKEY_free(sender);
    return is_sealed ? json_object_get(envelope) : NULL;
}

size_t key_envelope_open(EVP_PKEY *receiver, struct json_object *envelope,
                         uint8_t key[COROSYNC_KEY_BYTES_MAX])
{
    CLEANUP_JSON struct json_object *found = json_object_new_object();
    size_t length = take_bytes(envelope, "hidden", key, COROSYNC_KEY_BYTES_MAX);
    if (length == 0 || !mask(receiver, envelope, "sender", key, length))
        return 0;
    key_envelope_add_digest(found, key, length);
    return strcmp(json_text(found, "digest"), json_text(envelope, "digest")) == 0 ? length : 0;
}

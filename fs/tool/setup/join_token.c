// SPDX-License-Identifier: Apache-2.0
#include "fs/tool/setup/join_token.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <zstd.h>

#include "base/cleanup.h"
#include "base/crc32c.h"
#include "base/endian.h"
#include "base/memory.h"
#include "base/text.h"
#include "fs/format/format.h"

#define PREFIX "lunfs1-"

enum {
    UUID_BYTES = 16,
    NONCE_BYTES = 12,
    HEADER_BYTES = UUID_BYTES + NONCE_BYTES,
    TAG_BYTES = 16,
    OVERHEAD_BYTES = HEADER_BYTES + TAG_BYTES + sizeof(le32_t),
    PLAIN_BYTES_MAX = sizeof(struct invitation),
    BINARY_BYTES_MAX = JOIN_TOKEN_BYTES_MAX / 4 * 3 - sizeof(PREFIX),
};

static const char alphabet[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

// Halves the length of a token. Part of the format: a change needs a new PREFIX.
static const char dictionary[] =
    "# Written by lunfs cluster. Keep this file the same on all hosts.\ntotem {\n    version: 2\n"
    "    cluster_name: lunfs\n    transport: knet\n    crypto_cipher: aes256\n"
    "    crypto_hash: sha256\n}\nlogging {\n    to_syslog: yes\n}\nquorum {\n"
    "    provider: corosync_votequorum\n}\nnodelist {\n    node {\n        name: host1\n"
    "        nodeid: 1\n        ring0_addr: 10.0.0.1\n    }\n    node {\n        name: ";

// --- text ------------------------------------------------------------------------------------

static char *encode(const uint8_t *bytes, size_t length)
{
    char *token = memory_new(JOIN_TOKEN_BYTES_MAX), *out = stpcpy(token, PREFIX);
    for (size_t bit = 0; bit < 8 * length; bit += 6) {
        size_t at = bit / 8;
        unsigned pair = (unsigned)bytes[at] << 8 | (at + 1 < length ? bytes[at + 1] : 0);
        *out++ = alphabet[pair >> (10 - bit % 8) & 63];
    }
    return token;
}

// The length without the CRC; 0 if it is no whole token. Line breaks and blanks from pasting are
// skipped.
static size_t decode(const char *token, uint8_t bytes[BINARY_BYTES_MAX])
{
    size_t length = 0;
    unsigned bits = 0, bit_count = 0;
    le32_t crc;
    token += strspn(token, " \t\r\n");
    if (strncmp(token, PREFIX, strlen(PREFIX)) != 0)
        return 0;
    for (token += strlen(PREFIX); *token != '\0'; token++) {
        const char *digit = strchr(alphabet, *token);
        if (strchr(" \t\r\n", *token) != NULL)
            continue;
        if (digit == NULL || length == BINARY_BYTES_MAX)
            return 0;
        bits = (bits << 6 | (unsigned)(digit - alphabet)) & 0xffff;
        if ((bit_count += 6) >= 8)
            bytes[length++] = (uint8_t)(bits >> (bit_count -= 8));
    }
    if (length <= OVERHEAD_BYTES)
        return 0;
    length -= sizeof(crc);
    memcpy(&crc, bytes + length, sizeof(crc));
    return le32_get(crc) == crc32c(0, bytes, length) ? length : 0;
}

// --- the invitation: three terminated strings and the key, compressed ----------------------------

struct time_frame {
    le32_t magic, length;
    le64_t issued_s;
};

// 0 if it does not fit.
static size_t pack(const struct invitation *invitation, uint8_t *out, size_t capacity)
{
    CLEANUP_FREE char *plain = memory_new(PLAIN_BYTES_MAX);
    char *end = stpcpy(plain, invitation->directory) + 1;
    end = stpcpy(end, invitation->options) + 1;
    end = stpcpy(end, invitation->conf) + 1;
    end = mempcpy(end, invitation->key, invitation->key_bytes);
    ZSTD_CCtx *context = ZSTD_createCCtx();
    size_t length = ZSTD_compress_usingDict(context, out, capacity, plain, (size_t)(end - plain),
                                            dictionary, strlen(dictionary), 19);
    ZSTD_freeCCtx(context);
    struct time_frame frame = {le32_make(ZSTD_MAGIC_SKIPPABLE_START), le32_make(sizeof(le64_t)),
                               le64_make((uint64_t)invitation->issued_s)};
    if (ZSTD_isError(length) || capacity - length < sizeof(frame))
        return 0;
    memcpy(out + length, &frame, sizeof(frame));
    return length + sizeof(frame);
}

static bool take_string(const char **at, const char *end, char *out, size_t capacity)
{
    size_t length = strnlen(*at, (size_t)(end - *at));
    if (*at + length == end || length >= capacity)
        return false;
    memcpy(out, *at, length + 1);
    *at += length + 1;
    return true;
}

static bool unpack(const uint8_t *bytes, size_t length, struct invitation *invitation)
{
    CLEANUP_FREE char *plain = memory_new(PLAIN_BYTES_MAX);
    struct time_frame frame = {0};
    size_t first = ZSTD_findFrameCompressedSize(bytes, length);
    if (!ZSTD_isError(first) && length - first >= sizeof(frame))
        memcpy(&frame, bytes + first, sizeof(frame));
    invitation->issued_s = (int64_t)le64_get(frame.issued_s);
    ZSTD_DCtx *context = ZSTD_createDCtx();
    length = ZSTD_decompress_usingDict(context, plain, PLAIN_BYTES_MAX, bytes, length, dictionary,
                                       strlen(dictionary));
    ZSTD_freeDCtx(context);
    if (ZSTD_isError(length))
        return false;
    const char *at = plain, *end = plain + length;
    if (!take_string(&at, end, invitation->directory, sizeof(invitation->directory)) ||
        !take_string(&at, end, invitation->options, sizeof(invitation->options)) ||
        !take_string(&at, end, invitation->conf, sizeof(invitation->conf)) ||
        (size_t)(end - at) > sizeof(invitation->key))
        return false;
    invitation->key_bytes = (size_t)(end - at);
    memcpy(invitation->key, at, invitation->key_bytes);
    return true;
}

// --- sealing ---------------------------------------------------------------------------------

// Encrypts or decrypts in place the `length` bytes that follow the header. The tag follows them.
static bool run_cipher(uint8_t *token, size_t length, const struct geometry *volume, bool seals)
{
    uint8_t key[32], *body = token + HEADER_BYTES, *tag = body + length;
    int count;
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    bool is_done =
        cipher != NULL &&
        HMAC(EVP_sha256(), volume->hash_key, sizeof(volume->hash_key), (const uint8_t *)PREFIX,
             strlen(PREFIX), key, NULL) != NULL &&
        EVP_CipherInit_ex(cipher, EVP_aes_256_gcm(), NULL, key, token + UUID_BYTES, seals) == 1 &&
        EVP_CipherUpdate(cipher, NULL, &count, token, HEADER_BYTES) == 1 &&
        EVP_CipherUpdate(cipher, body, &count, body, (int)length) == 1 &&
        (seals || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_SET_TAG, TAG_BYTES, tag) == 1) &&
        EVP_CipherFinal_ex(cipher, tag, &count) == 1 &&
        (!seals || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, TAG_BYTES, tag) == 1);
    EVP_CIPHER_CTX_free(cipher);
    OPENSSL_cleanse(key, sizeof(key));
    return is_done;
}

char *join_token_seal(const struct invitation *invitation, const struct geometry *volume)
{
    CLEANUP_FREE uint8_t *bytes = memory_new(BINARY_BYTES_MAX);
    memcpy(bytes, volume->uuid, UUID_BYTES);
    size_t length = pack(invitation, bytes + HEADER_BYTES, BINARY_BYTES_MAX - OVERHEAD_BYTES);
    if (length == 0 || RAND_bytes(bytes + UUID_BYTES, NONCE_BYTES) != 1 ||
        !run_cipher(bytes, length, volume, true))
        return NULL;
    length += HEADER_BYTES + TAG_BYTES;
    le32_t crc = le32_make(crc32c(0, bytes, length));
    memcpy(bytes + length, &crc, sizeof(crc));
    return encode(bytes, length + sizeof(crc));
}

bool join_token_volume(const char *token, uint8_t uuid[16])
{
    CLEANUP_FREE uint8_t *bytes = memory_new(BINARY_BYTES_MAX);
    bool is_whole = decode(token, bytes) > 0;
    memcpy(uuid, bytes, UUID_BYTES);
    return is_whole;
}

bool join_token_open(const char *token, const struct geometry *volume,
                     struct invitation *invitation)
{
    CLEANUP_FREE uint8_t *bytes = memory_new(BINARY_BYTES_MAX);
    size_t length = decode(token, bytes);
    if (length == 0)
        return false;
    length -= HEADER_BYTES + TAG_BYTES;
    return run_cipher(bytes, length, volume, false) &&
           unpack(bytes + HEADER_BYTES, length, invitation);
}

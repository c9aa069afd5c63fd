// SPDX-License-Identifier: Apache-2.0
// Checks and describes a certificate with its chain, in PEM format.
#pragma once

#include <openssl/types.h>

struct json_object;
struct text;

enum { CHAIN_FINGERPRINT_BYTES = 96 };

// Takes certificates in any order and a key, also pasted or saved on Windows. Returns them as one
// text for a TLS server, which is the caller's. NULL with a sentence in `why` if browsers could not
// use them. The authority need not be one that this host trusts.
char *chain_prepare(const char *certificates, const char *key, struct text *why);
// The schema Certificate without "source"; the caller's. NULL with a sentence in `why`.
struct json_object *chain_describe(const char *certificates, struct text *why);
// SHA-256, as browsers show it.
void chain_fingerprint(const X509 *certificate, char fingerprint[CHAIN_FINGERPRINT_BYTES]);

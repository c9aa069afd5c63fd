// SPDX-License-Identifier: Apache-2.0
// The certificate and key for TLS.
#pragma once

#include <stdbool.h>

struct text;

struct certificate {
    char *chain, *key;    // PEM
    char fingerprint[96]; // SHA-256, as browsers show it
};

// Both return false with a sentence in `why`. Call certificate_deinit in either case.

// The two paths may be one file.
bool certificate_load(struct certificate *certificate, const char *chain_path, const char *key_path,
                      struct text *why);
// A self-signed one for this host's names and addresses. It is kept, and renewed by the first start
// in the last month of its validity.
bool certificate_load_own(struct certificate *certificate, struct text *why);
void certificate_deinit(struct certificate *certificate);

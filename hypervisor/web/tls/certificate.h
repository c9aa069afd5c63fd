// SPDX-License-Identifier: Apache-2.0
// The certificate and key for TLS.
#pragma once

#include <stdbool.h>

#include "hypervisor/manage/health/health.h"
#include "hypervisor/web/broker/state.h"
#include "hypervisor/web/tls/chain.h"

#define CERTIFICATE_INSTALLED STATE_LIB "/installed.pem" // the chain and its key
#define CERTIFICATE_SOCKET    HEALTH_CERTIFICATE_SOCKET  // front/credentials.h

struct certificate {
    char *chain, *key;                         // PEM
    char fingerprint[CHAIN_FINGERPRINT_BYTES]; // SHA-256, as browsers show it
};

// All return false with a sentence in `why`. Call certificate_deinit in any case.

// The two paths may be one file.
bool certificate_load(struct certificate *certificate, const char *chain_path, const char *key_path,
                      struct text *why);
// A self-signed one for this host's names and addresses. It is kept, and renewed by the first start
// in the last month of its validity.
bool certificate_load_own(struct certificate *certificate, struct text *why);
// The one that an administrator has installed, or else the self-signed one.
bool certificate_load_default(struct certificate *certificate, struct text *why);
void certificate_deinit(struct certificate *certificate);
// Tells health that the service presents it from now on.
bool certificate_record(const struct certificate *certificate, struct text *why);

// The content, which is the caller's; NULL with a sentence in `why`.
char *certificate_read_file(const char *path, struct text *why);
// Orders replacements and the start of the service. The descriptor that holds the lock, or -1 with
// a sentence in `why`.
int certificate_lock(struct text *why);

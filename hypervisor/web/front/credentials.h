// SPDX-License-Identifier: Apache-2.0
// The certificate that the front presents, which root can replace while connections stay open.
// The front cannot open a file, so it listens on a local socket, with the messages of
// api/channel.h:
//
//   {chain, key} to replace it, or {} to ask   ->   {chain, fixed}, or {error}
#pragma once

#include <gnutls/gnutls.h>
#include <microhttpd.h>
#include <stdbool.h>

struct credentials {
    // Those that are replaced are never freed, since a connection may use them for hours.
    _Atomic(gnutls_certificate_credentials_t) current;
    bool is_fixed; // by --certificate
};

// Returns 0, or an error of GnuTLS.
int credentials_replace(struct credentials *credentials, const char *chain, const char *key);
// Accepts one connection, and answers it.
void credentials_answer(struct credentials *credentials, int listener);
// For MHD_OPTION_NOTIFY_CONNECTION, which comes before the handshake.
void credentials_present(void *credentials, struct MHD_Connection *connection, void **unused,
                         enum MHD_ConnectionNotificationCode code);

// SPDX-License-Identifier: Apache-2.0
// Shows and replaces this host's certificate, for the API and the command line. A running service
// takes a new one before it is stored, so its next start finds none that it cannot use.
#pragma once

#include <stdbool.h>

struct json_object;
struct text;

enum replacement_action {
    REPLACEMENT_SHOW,
    REPLACEMENT_SET,
    REPLACEMENT_RESET, // back to the self-signed one
};

struct replacement {
    enum replacement_action action;
    const char *certificates, *key; // to set; without a key, that is among the certificates
    bool is_dry_run;
};

// Returns 0 and the schema Certificate, which is the caller's; or an HTTP status with the cause in
// `said`. After a success `said` has the sentence for the event, if something has changed.
int replacement_apply(const struct replacement *wish, struct json_object **shown,
                      struct text *said);

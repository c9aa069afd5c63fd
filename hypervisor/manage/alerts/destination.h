// SPDX-License-Identifier: Apache-2.0
// A destination of alerts. The functions take it as it is stored, which the ledger also does. The
// password, the URLs and the proxy's login are secrets, and no sentence quotes them.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/host/paths.h"

struct json_object;
struct layout;
struct text;

enum { DESTINATION_SECRET_BYTES = 2048, DESTINATION_RECIPIENTS_MAX = 32 };

#define DESTINATION_TYPES      "mail|webhook|teams|pagerduty|apprise"
#define DESTINATION_LEVELS     "info|warning|error"
#define DESTINATION_SECURITIES "starttls|tls|none"

enum { DESTINATION_WORD_BYTES = 65, DESTINATION_ADDRESS_BYTES = 255 };

struct destination {
    struct json_object *stored;
    char name[DESTINATION_WORD_BYTES];
    char type[DESTINATION_WORD_BYTES];
    char level[DESTINATION_WORD_BYTES];
    bool verify;
    uint64_t added_ms;
    char proxy[DESTINATION_ADDRESS_BYTES], proxy_login[DESTINATION_SECRET_BYTES + 1];
    // Of mail:
    struct paths to;
    char from[DESTINATION_ADDRESS_BYTES], server[DESTINATION_ADDRESS_BYTES];
    char security[DESTINATION_WORD_BYTES], ehlo[DESTINATION_ADDRESS_BYTES];
    char user[DESTINATION_ADDRESS_BYTES], password[DESTINATION_SECRET_BYTES + 1];
    // Of a webhook:
    char url[DESTINATION_SECRET_BYTES + 1];
    // Of the other types, whose `server` is only shown:
    char service_url[DESTINATION_SECRET_BYTES + 1];
};

extern const struct layout destination_layout;

void destination_release(struct destination *destination);
#define DESTINATION(name)                                                                          \
    __attribute__((cleanup(destination_release))) struct destination name = {.stored = NULL}
// False with a sentence in `why`.
bool destination_read(struct json_object *stored, struct destination *destination,
                      struct text *why);

// What a user has typed; NULL leaves a setting as it is.
struct destination_wish {
    const char *type, *level, *verify, *proxy, *proxy_login;
    const char *to; // separated by commas
    const char *from, *server, *security, *user, *password, *ehlo;
    const char *url;
};

// Both return a new stored form, which is the caller's, or NULL with a sentence in `why`.
struct json_object *destination_new(const char *name, const struct destination_wish *wish,
                                    struct text *why);
struct json_object *destination_change(struct json_object *stored,
                                       const struct destination_wish *wish, struct text *why);

bool destination_is(const struct destination *destination, const char *type);
// Whether it gets notices of this level.
bool destination_wants(struct json_object *destination, const char *level);
// A copy without the secrets, which is the caller's.
struct json_object *destination_describe(struct json_object *destination);

enum { RANK_INFO, RANK_WARNING, RANK_ERROR };
// A level that is not known counts as an error.
int level_rank(const char *level);

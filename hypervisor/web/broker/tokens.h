// SPDX-License-Identifier: Apache-2.0
// API tokens. Each is a record of the store with the digest of its secret, so every node
// accepts it, and sees its revocation at once. A node also keeps a copy of the tokens that it has
// accepted, and falls back on it while it cannot read a volume: monitoring matters most then.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "hypervisor/web/broker/request.h"

struct json_object;
struct text;

enum { TOKEN_NAME_BYTES = 64, TOKEN_DAYS_DEFAULT = 90, TOKEN_DAYS_MAX = 36500 };
#define TOKEN_NEVER UINT64_MAX // instead of days

// Each returns 0, or an HTTP status with a sentence in `why`.

// `*token` is the caller's: its description, and "secret".
int token_create(const char *name, const struct caller *owner, enum role role, uint64_t days,
                 struct json_object **token, struct text *why);
// An array of {id, name, user, role, created_ms, expires_ms}. `owner` NULL: of all users.
int token_list(const struct caller *owner, struct json_object **tokens, struct text *why);
// `*token` is to be released. Only an administrator revokes another user's token, and a token none
// with a higher role than its own. `caller` NULL: root.
int token_revoke(const char *id, const struct caller *caller, struct json_object **token,
                 struct text *why);
// Those of a user who is deleted. Adds their number to `*count`.
int token_revoke_all(const char *user, const char *user_id, size_t *count, struct text *why);

// Sets the caller's user, ID, role and is_degraded from caller->token. False if it is not valid.
bool token_find(struct caller *caller);

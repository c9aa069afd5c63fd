// SPDX-License-Identifier: Apache-2.0
// One-time codes as in RFC 6238, with the settings that every authenticator app knows: SHA-1, six
// digits, 30 s. A code counts in its own step of time and in the two beside it, and only once.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct json_object;
struct user;

// The schema TotpKey with a new key; the caller's. NULL if a library fails.
struct json_object *totp_make_key(const char *user);
// The step in which `key`, in base 32, gives this code; -1 if it gives it in none that counts now.
// Spaces in the code are ignored.
int64_t totp_find_step(const char *key, const char *code);
// Records that the user has used a step. False if that or a later one was used before. A node that
// cannot write to the volume knows only its own logins and those in `user`.
bool totp_use_step(const struct user *user, int64_t step);

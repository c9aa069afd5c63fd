// SPDX-License-Identifier: Apache-2.0
// Reads stored data: VOLUME/.lunvm/people-volume.json, by which releases up to 0.4.0 name the
// volume that has the users. Until that volume has joined the store, nothing else keeps a host
// without it from beginning a second list of users.
#pragma once

#include <stdbool.h>

struct store;
struct text;

// For when no volume has users: false with a sentence in `why` if a sign says that another has.
bool people_sign_check(const struct store *store, struct text *why);
void people_sign_remove(const char *mount);

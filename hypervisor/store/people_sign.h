// SPDX-License-Identifier: Apache-2.0
// VOLUME/.lunvm/people-volume.json, by which release 0.3.0 names the volume that has the users. Its
// hosts read no other sign, and without this one they would begin a second list of users.
#pragma once

#include <stdbool.h>

struct store;
struct text;

// A volume that is full or read-only gets it at a later call, if ever.
void people_sign_renew(const struct store *store);
// For when no volume has users: false with a sentence in `why` if a sign says that another has.
bool people_sign_check(const struct store *store, struct text *why);
void people_sign_remove(const char *mount);

// SPDX-License-Identifier: Apache-2.0
// A share is not encrypted, so the settings on it must open nothing. They lack the places of
// restic, alert destinations other than mail without a login, and the keys of second factors, whose
// users are disabled. Hashes of passwords and tokens stay.
#pragma once

#include <stdbool.h>

struct json_object;
struct paths;

// `file` is of settings_collect. `omissions` gets a sentence for each, with what to do after a
// recovery.
void secrets_remove(struct json_object *file, struct paths *omissions);
// Removes the sentence about that place, whose key is known after all. False if there is none.
bool secrets_forget_place(struct paths *omissions, const char *name);

// SPDX-License-Identifier: Apache-2.0
// Public SSH keys as people have them: the lines of a .pub or authorized_keys file, and the blocks
// of RFC 4716, which PuTTYgen exports.
#pragma once

#include <stdbool.h>

struct json_object;
struct text;

// Appends each key to the array `keys` as a line for authorized_keys, with its options and comment,
// unless the array has that line. Changes `content`. False with a phrase in `why`, which never
// quotes the content: it may be a secret.
bool ssh_keys_parse(char *content, struct json_object *keys, struct text *why);
// The same for the value of an option, which is a file or a key itself. One sentence in `why`.
bool ssh_keys_read(const char *value, struct json_object *keys, struct text *why);

// SPDX-License-Identifier: Apache-2.0
// The character sets in which descriptions of VMs arrive.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct text;

// Loads the converters of the common character sets, for a process that will lose access to files.
void charset_preload(void);

// "UTF-16LE" and the like, if a byte order mark or the zeros in the first characters show it.
const char *charset_detect_wide(const char *bytes, size_t length);
bool charset_is_utf8(const char *bytes, size_t length);
// A string in UTF-8 without a byte order mark, which the caller frees. The bytes are read as
// `declared`, unless they show that an editor has converted the file and left its declaration: by a
// byte order mark, by wide characters, or by being valid only as UTF-8. If no code page is
// declared, they are UTF-8, or failing that windows-1252. NULL with a sentence in `why`.
char *charset_decode(const char *bytes, size_t length, const char *declared, struct text *why);

// A file name from `declared` into UTF-8, and the way back. The caller frees the result. NULL if it
// cannot be converted.
char *charset_name_to_utf8(const char *name, const char *declared);
char *charset_name_from_utf8(const char *name, const char *declared);

// Terminates the string. Invalid bytes become '?', and control characters that are not `kept`
// become spaces.
void charset_clean(char *string, size_t capacity, const char *kept);

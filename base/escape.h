// SPDX-License-Identifier: Apache-2.0
// Output that contains names from users, guests or images. A control character, a character that
// changes the direction or the line of the text, and a byte that is not valid UTF-8 are written as
// \xNN. A backslash is left alone, so text can pass through here more than once.
#pragma once

#include <stdarg.h>
#include <stdio.h>

struct text;

// Set for a program whose JSON another of ours reads, and which needs the exact bytes of names.
#define ESCAPE_RAW_JSON_VARIABLE "LUNFS_RAW_JSON"

void escape_add(struct text *text, const char *string);

// As printf(3) and its kin. The arguments are escaped; the newlines of the format are kept.
void escape_printf(const char *format, ...) __attribute__((format(printf, 1, 2)));
void escape_fprintf(FILE *out, const char *format, ...) __attribute__((format(printf, 2, 3)));
void escape_vfprintf(FILE *out, const char *format, va_list arguments)
    __attribute__((format(printf, 2, 0)));

// Makes serialised JSON valid UTF-8 and harmless to a terminal. Characters keep their value, as
// \uNNNN; an invalid byte becomes the four characters \xNN of its string. The caller frees it.
char *escape_json(const char *json);
// Prints that and a newline on standard output.
void escape_puts_json(const char *json);

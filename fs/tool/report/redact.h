// SPDX-License-Identifier: Apache-2.0
// Removes secrets from text, line by line. It errs on the side of removing too much.
//
// - The rest of a line after a word such as "password" or "secret", after a setting whose name ends
//   in "key", and after the -p or -P of a fence agent.
// - The token of `lunfs cluster join`.
// - The arguments of a fence= option, and the password in a URL.
// - PEM blocks and lines of base64.
// - Every occurrence of a value that redact_learn() found by the first two rules.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "base/host/paths.h"

#define REDACTED "[redacted]"

// Remembers the secrets in the text of a configuration file.
void redact_learn(struct paths *secrets, const char *text);
// Writes `length` bytes of text without secrets and with control characters escaped. The last line
// is ended if it is not.
void redact_write(const struct paths *secrets, const char *text, size_t length, FILE *out);

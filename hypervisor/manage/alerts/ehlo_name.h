// SPDX-License-Identifier: Apache-2.0
// The name with which this host greets a mail server: a fully qualified one, or else an address in
// brackets (RFC 5321, 2.3.5 and 4.1.3).
#pragma once

#include <stdbool.h>

struct text;

// May ask the resolver, for two seconds at most.
void ehlo_name_add(struct text *name);
bool ehlo_name_is_qualified(const char *name);

// SPDX-License-Identifier: Apache-2.0
// The cluster's overcommit ratio: a record of the store, of which each host and Pacemaker's
// configuration have a copy. It is in percent of a host's pool, as in struct model. What returns
// false has put one sentence into `why`.
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct layout;
struct text;

enum { OVERCOMMIT_AUTO = 0, OVERCOMMIT_PERCENT_MAX = 10000 };

extern const struct layout overcommit_layout;

// "auto", "1.5", "1.5:1" or "150%".
bool overcommit_parse(const char *text, uint64_t *percent, struct text *why);
void overcommit_format(uint64_t percent, struct text *text);
bool overcommit_store(uint64_t percent, struct text *why);
// Reads the store, and renews this host's copy.
bool overcommit_refresh(uint64_t *percent, struct text *why);
// From that copy, so that a start needs only the VM's own volume. Outside a cluster it is auto.
bool overcommit_recall(uint64_t *percent, struct text *why);

// SPDX-License-Identifier: Apache-2.0
// A replication job follows its directory through a rename or a move (rule 99).
#pragma once

#include <stdbool.h>

struct text;

// Brings the job of the directory `path` there from any volume, and ties one of an earlier release
// to it. True also if it has none. Waits for a transfer for `timeout_s`. False with a sentence in
// `why`.
bool follow_gather(const char *path, unsigned timeout_s, struct text *why);

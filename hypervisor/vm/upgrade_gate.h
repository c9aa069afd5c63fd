// SPDX-License-Identifier: Apache-2.0
// Keeps what release 0.4.0 cannot read off a volume until no host of that release has it mounted.
#pragma once

#include <stdbool.h>

struct text;

// `path` is any file of the volume. False with a sentence in `why`, which has CODE_UPGRADE_PENDING
// and names the host, or another code if the volume does not tell. Other storage has no such host.
bool upgrade_gate_check(const char *path, struct text *why);

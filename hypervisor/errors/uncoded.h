// SPDX-License-Identifier: Apache-2.0
// The fall-back for a VM supervisor of release 8e960478, which sends a sentence without a code, and
// the one place in lunvm that reads such sentences.
#pragma once

// The code of the failures that callers act on; `fallback` for all others.
int uncoded_find_code(const char *sentence, int fallback);

// SPDX-License-Identifier: Apache-2.0
// The fall-back for peers that send a sentence without a code, and the one place in lunvm that
// reads such sentences. The peers are a VM supervisor of release 8e960478, and lunfsd, whose
// refusals `lunfs export` passes on as text.
#pragma once

#include <stdbool.h>

// The code of the failures that callers act on; `fallback` for all others.
int uncoded_find_code(const char *sentence, int fallback);
// Of the message of `lunfs export create`: another node owns the disk.
bool uncoded_says_disk_is_owned(const char *sentence);

// SPDX-License-Identifier: Apache-2.0
// Makes a copy of a volume independent of the original (rule 79). The copy gets a new UUID, and its
// further LUNs get new ids, so that neither volume can ever open a LUN of the other.
#pragma once

#include "fs/format/format.h"

// `first` is the copy's first LUN, and `further` names its `count` other LUNs. If none is named
// they are searched, and taken only if they cannot be the original's. TOOL_EXIT_OK with the result
// in `geometry`; else the reason was printed. An interrupted call can be repeated with all LUNs
// named.
int tool_copy_separate(const char *first, char *const *further, unsigned count,
                       struct geometry *geometry);

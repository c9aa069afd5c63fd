// SPDX-License-Identifier: Apache-2.0
// A LUN that is added to an encrypted volume is encrypted too (rule 149).
#pragma once

#include "fs/client/tool_lun.h"

// Lets `lun->path` be its map, if it is unlocked already.
void further_lun_resolve(struct tool_lun *lun);
// tool_lun_prepare. If the volume is encrypted, a plain LUN is formatted first, and `lun->path`
// becomes its map.
int further_lun_prepare(const struct tool_target *target, struct tool_lun *lun,
                        const uint8_t format_id[16], bool is_forced, struct text *why);

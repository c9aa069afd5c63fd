// SPDX-License-Identifier: Apache-2.0
// Takes a volume off all hosts, for fsck or for good, and brings it back.
#pragma once

#include <stdbool.h>

#include "hypervisor/errors/remarks.h"

struct text;

enum volume_way { VOLUME_OFFLINE, VOLUME_ONLINE, VOLUME_REMOVE };

// With `is_forced`, a removal gives up the settings that are left on it. False with one sentence in
// `why`.
bool volume_switch(const char *mount, enum volume_way way, bool is_forced,
                   const struct remarks *remarks, struct text *why);

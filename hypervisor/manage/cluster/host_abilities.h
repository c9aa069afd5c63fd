// SPDX-License-Identifier: Apache-2.0
// Which hosts have an ability: one of fs/protocol/promises/abilities.h, or one that comes with a
// release (record_answer.h). A host that is offline, is silent for 4 s or runs release 0.3.0 has
// none. This host needs neither corosync nor its service to answer. Touches no volume, and needs
// root.
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "fs/protocol/promises/abilities.h"
#include "hypervisor/link/nodes.h"
#include "hypervisor/manage/records/record_answer.h"

struct host_abilities {
    struct nodes nodes;
    uint64_t online, able; // a bit for each of `nodes`
};

void host_abilities_find(const char *ability, struct host_abilities *found);
// Whether all hosts that are online have it. Otherwise `lacking` gets the others, as "n1, n3".
bool host_abilities_all_have(const char *ability, struct text *lacking);

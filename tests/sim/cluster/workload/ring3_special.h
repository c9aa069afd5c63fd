// SPDX-License-Identifier: Apache-2.0
// What a client makes unlike all else (immutable, lending its rights, handing its project down):
// it is synced, so that no death takes that back, and looked at on other nodes; then it is made as
// before and synced. Until that is done the client does nothing else.
#pragma once

#include "tests/sim/cluster/workload/ring3_client.h"

// `undo` makes `object` as before and syncs that; false: not yet, it is called again.
void ring3_special_begin(struct ring3_client *client, struct ring3_object *object,
                         bool (*undo)(struct ring3_client *client, struct ring3_object *object));
// Nothing is special any more. False: not yet.
bool ring3_special_undo(struct ring3_client *client);
// All that was answered before it is durable. False: it was not answered.
bool ring3_special_sync(struct ring3_client *client);

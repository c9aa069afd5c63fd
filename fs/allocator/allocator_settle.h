// SPDX-License-Identifier: Apache-2.0
// The allocator's background work that keeps guests from needing another node's help with the group
// map (rule 137). Neither function waits, and neither has an effect on a local mount.
#pragma once

struct allocator;

// This node allocates, or may soon. About a second later, it initializes its own groups until they
// have as much free space as one group can hold.
void allocator_settle_later(struct allocator *allocator);
// This node has used or requested LOCK_AG_MAP. It releases that lock about a second later.
void allocator_settle_map(struct allocator *allocator);

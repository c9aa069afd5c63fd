// SPDX-License-Identifier: Apache-2.0
// Which tallied groups (fs/check/space.h) are gathered in detail from now on. Each function tells
// whether it has added one: the passes must then run again.
#pragma once

#include <stdbool.h>

struct check;

// Those with a fault, or that a repair is to rebuild.
bool group_details_add_faulty(struct check *check);
// Those with the most free space, for a repair that lacks room: as many as there are already.
bool group_details_add_roomy(struct check *check);

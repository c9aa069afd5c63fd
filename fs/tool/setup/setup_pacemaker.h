// SPDX-License-Identifier: Apache-2.0
// What a change of corosync's cluster means for a Pacemaker on this host.
#pragma once

#include <stdbool.h>

struct setup;

// Stops Pacemaker, and moves its configuration aside. When hosts meet, the configuration with the
// most changes replaces the others (do_dc_join_filter_offer), even if it is from another cluster.
bool setup_pacemaker_reset(struct setup *setup);

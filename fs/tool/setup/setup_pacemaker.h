// SPDX-License-Identifier: Apache-2.0
// What a change of corosync's cluster means for a Pacemaker on this host.
#pragma once

#include <stdbool.h>

struct setup;

// Stops Pacemaker, and moves its configuration aside. When hosts meet, the configuration with the
// most changes replaces the others (do_dc_join_filter_offer), even if it is from another cluster.
bool setup_pacemaker_reset(struct setup *setup);
// Stops Pacemaker, also for later boots.
bool setup_pacemaker_disable(void);
// Deletes a host that is no longer in corosync's list from a Pacemaker that runs here.
bool setup_pacemaker_forget(struct setup *setup, const char *name);

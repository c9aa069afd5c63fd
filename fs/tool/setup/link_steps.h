// SPDX-License-Identifier: Apache-2.0
// The node lists through which a running corosync gets other addresses. It refuses a reload that
// changes an address, and needs a working link at all times:
//
//   link 0   old   old    -    new   new
//   link 1    -    new   new   new    -      the spare
//
// A step follows from the present list and the goal alone, so any command can go on after a kill.
#pragma once

#include "fs/tool/setup/node_list.h"

enum { LINK_NONE = -1 };

// Advances `list` by one reload toward `goal`, which has the same nodes, no spare link, and fewer
// than NODE_LINKS_MAX links. False if it is there. `*needed` gets the link that must work before
// that reload, or LINK_NONE.
bool link_steps_next(struct node_list *list, const struct node_list *goal, int *needed);
// Makes `list` the nearest one without a spare link.
void link_steps_settle(struct node_list *list);

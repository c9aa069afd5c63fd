// SPDX-License-Identifier: Apache-2.0
// One host's part in a procedure of the whole cluster.
//
//   ready      nothing: the host takes such steps; of all hosts, only with quorum
//   close      it takes no more VMs               shutdown TIME   `lunvm host-shutdown`
//   unmount V  if the volume V is mounted         resume TIME     `lunvm host-start`
//   mount V    from /etc/fstab, unless it is
//   ft-on F, ft-off F   local_tolerance_mark for the folder F of /run/lunvm
//   ft-quit F           ends the standby in that folder, if there is one
//   network             network_refresh, and waits until its service listens there
//   overcommit          overcommit_refresh
//   revoke ID           marks that API token as revoked
//   vouch ID            fails if it has that mark; of all hosts, only if most are up
#pragma once

#include <stdbool.h>

struct json_object;
struct text;

// The result of another host's request (host_request.h), or NULL if that names no step.
struct json_object *host_step_answer(struct json_object *request);
// On all hosts that are up, at once. False with each failure in `why`.
bool host_step_run_everywhere(const char *step, const char *argument, struct text *why);
// The step `revoke`, on this host alone.
bool host_step_mark_revoked(const char *id, struct text *why);
// For a VM that is to stay off: a primary that cannot end the ownership of its disks would leave
// them to its standby. `answer` is its query-ft, or NULL. Takes a few seconds at most.
void host_step_quit_standby(struct json_object *answer, const char *folder);

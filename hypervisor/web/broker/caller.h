// SPDX-License-Identifier: Apache-2.0
// Who is calling. Nothing is cached: a logout, a revocation or a change of groups or permissions
// counts from the next request, and in open streams and consoles from their next check.
#pragma once

#include <stdbool.h>

#include "hypervisor/web/broker/request.h"

struct people;

enum { CALLER_CHECK_MS = 2000 };

// Fills in the caller from its token or session, with the roles that count for this route. False if
// that is not valid, or has no role.
bool caller_identify(struct caller *caller, const struct route *route);
// Sets the roles and permissions, none above `most`, of the caller's user and ID. False if the
// user is gone, disabled or has no role, or if the users are unknown.
bool caller_find_roles(struct caller *caller, const struct people *people, enum role most);
// Whether this node knows enough of the users to begin a session for that account (rule 110).
bool caller_may_log_in(const char *name, const struct people *people);
// Whether the caller could still make this request. Brings its permissions up to date.
bool caller_is_still_allowed(struct request *request);

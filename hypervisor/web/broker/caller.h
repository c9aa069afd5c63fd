// SPDX-License-Identifier: Apache-2.0
// Who is calling. Nothing is cached: a logout, a revocation or a change of groups counts from the
// next request, and ends open streams and consoles at their next check.
#pragma once

#include <stdbool.h>

#include "hypervisor/web/broker/request.h"

enum { CALLER_CHECK_MS = 2000 };

// Fills in the caller from its token or session. False if that is not valid, or has no role.
bool caller_identify(struct caller *caller);
// Whether the caller could still make this request.
bool caller_is_still_allowed(const struct request *request);

// SPDX-License-Identifier: Apache-2.0
// A route that `declares` creates its VM or changes it. The worker decides which, checks the
// request as it would for the route that does only that, and holds the command to its decision.
#pragma once

#include "hypervisor/web/broker/request.h"

// Sets `is_new_vm`, and leaves in the values only those that need a check. On false it has refused
// the request.
bool declaring_prepare(struct request *request);
// Whether `path` is VOLUME/vms/NAME on a volume without that folder, which the command then makes.
bool declaring_is_first_of_volume(const char *path);

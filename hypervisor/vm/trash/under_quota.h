// SPDX-License-Identifier: Apache-2.0
// A file counts against the quotas of its project, user and group wherever it lies.
#pragma once

#include <stdbool.h>

struct vm;

// Whether a file in the VM's directory is known to have an owner with a limit.
bool vm_is_under_quota(const struct vm *vm, const char *volume);

// SPDX-License-Identifier: Apache-2.0
// A file counts against the quotas of its project, user and group wherever it lies.
#pragma once

struct text;
struct vm;

// Whether a file in the VM's directory has an owner with a limit: 1, 0, or -1 with a sentence in
// `why`.
int vm_is_under_quota(const struct vm *vm, const char *volume, struct text *why);

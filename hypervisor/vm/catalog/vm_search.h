// SPDX-License-Identifier: Apache-2.0
// Every VM of a volume: each directory with a vm.json (rule 75). There is no other
// list, so a VM that was moved or copied with any program is found too.
#pragma once

#include <stdbool.h>

#include "base/host/paths.h"

struct text;

// Each step down costs a lookup of the whole path, so a very deep tree would take minutes.
enum { VM_SEARCH_DEPTH_MAX = 64 };

// Adds the VMs below `folder`, each once: first those of vms/, then of `folder` itself, then deeper
// ones, each directory by name. Hidden directories and other mounts are left out. A symbolic link
// counts only directly in `folder` or its vms/. False with a sentence in `why`: some may be
// missing.
bool vm_search(const char *folder, struct paths *vms, struct text *why);
// Only the entries of `folder`.
bool vm_search_entries(const char *folder, struct paths *vms, struct text *why);

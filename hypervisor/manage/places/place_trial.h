// SPDX-License-Identifier: Apache-2.0
// Does to a new place, in small, all that a backup job will do, and removes its traces where it
// can. With `warn`, a failure goes there, and they return true. Otherwise false with one sentence
// in `why`.
#pragma once

#include "hypervisor/storage/restic/restic.h"
#include "hypervisor/store/json_folder.h"

bool place_try_directory(const struct json_folder *place, bool deletes,
                         void (*warn)(const char *sentence), struct text *why);
bool place_try_restic(const struct restic *restic, bool deletes, void (*warn)(const char *sentence),
                      struct text *why);

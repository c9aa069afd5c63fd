// SPDX-License-Identifier: Apache-2.0
// A place that is a repository of restic.
#pragma once

#include "hypervisor/manage/places/place.h"
#include "hypervisor/storage/restic/restic.h"

// Points into the place.
struct restic place_restic(const struct place *place);
// For place_add. False with one sentence in `why`.
bool place_restic_define(struct place *place, const struct place_wish *wish, struct text *why);
// Sets only its `key`.
bool place_restic_read_key(struct place *place, const char *file, struct text *why);

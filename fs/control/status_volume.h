// SPDX-License-Identifier: Apache-2.0
// What a superblock says, as members of an answer: the same whether the daemon or the tool read it.
#pragma once

#include <stdint.h>

#include "fs/format/format.h"

struct json_object;

// uuid, label, format_id, size_bytes, slot_count ...
void status_volume_add(struct json_object *result, const struct geometry *geometry);

// A copy of `sentence` that lives as long as `result`: for a handler's *why.
const char *status_keep_sentence(struct json_object *result, const char *sentence);
// "devices": the volume's LUNs, each with "device" (its path), "id", "size_bytes", "joins".
// `paths`: of the first one and those behind it; NULL: it is not here.
void status_devices_add(struct json_object *result, const struct geometry *geometry,
                        const char *const *paths);
// "enabled", "disabled", or "automatic": the first clone of a large file enables them.
const char *status_shared_maps(const struct geometry *geometry);

// SPDX-License-Identifier: Apache-2.0
// What a superblock says, as members of an answer: the same whether the daemon or the tool read it.
#pragma once

#include <stdint.h>

#include "fs/format/format.h"

struct json_object;

// uuid, label, format_id, size_bytes, slot_count ...
void status_volume_add(struct json_object *result, const struct geometry *geometry);

// Adders with little words: texts are copied.
void status_add_text(struct json_object *object, const char *name, const char *text);
void status_add_number(struct json_object *object, const char *name, uint64_t number);
void status_add_flag(struct json_object *object, const char *name, int flag);
// A copy of `sentence` that lives as long as `result`: for a handler's *why.
const char *status_keep_sentence(struct json_object *result, const char *sentence);
// "devices": the volume's LUNs, each with "device" (its path), "id", "size_bytes", "joins".
// `paths`: of the first one and those behind it; NULL: it is not here.
void status_devices_add(struct json_object *result, const struct geometry *geometry,
                        const char *const *paths);

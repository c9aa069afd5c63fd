// SPDX-License-Identifier: Apache-2.0
// What a superblock says, as members of an answer: the same whether the daemon or the tool read it.
#pragma once

#include <stdint.h>

#include "fs/format/format.h"

struct device_stack;
struct json_object;
struct status_source;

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

// --- the storage stacks of its LUNs (base/block/device_stack.h) ----------------------------------

// Appends an element to the array "stacks".
void status_stack_add(struct json_object *stacks, const char *device,
                      const struct device_stack *stack);
// "stacks", for each LUN as it was when the daemon opened it.
void status_stack_add_all(struct json_object *result, const struct status_source *source);
// For a member of a cluster: "unshared_stack", and what the stacks add to the array "warnings".
void status_stack_add_warnings(struct json_object *result, const struct status_source *source);

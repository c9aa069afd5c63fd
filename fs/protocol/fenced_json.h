// SPDX-License-Identifier: Apache-2.0
// The member "fenced" of the answer to `nodes`, from the daemon or from a device.
#pragma once

#include <stdint.h>

struct fenced_host;
struct json_object;

// Adds the array, also if it is empty. What is not known about a fence is left out.
void fenced_json_add(struct json_object *result, const struct fenced_host *hosts, uint32_t count);

// SPDX-License-Identifier: Apache-2.0
// What a VM's engine lacks, for `lunvm list` and `show`.
#pragma once

struct json_object;
struct vm;

// Adds the array "lacks" with the abilities that the VM does not have, if there are any.
void tool_engine_add_lacks(struct json_object *object, const struct vm *vm);

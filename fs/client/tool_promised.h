// SPDX-License-Identifier: Apache-2.0
// What thin files may come to take, beside what they take now: a walk over a mount, which costs a
// look at each file.
#pragma once

struct json_object;

// Adds "promised_bytes" (the sum of the sizes of all files, of an image the capacity of its disk,
// or what they take if that is more),
// "vm_promised_bytes" (the same for the files in directories of VMs),
// "file_bytes" (what they take) and "file_count" to an answer. 0 or -errno.
int tool_promised_add(struct json_object *result, const char *directory);

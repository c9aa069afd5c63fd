// SPDX-License-Identifier: Apache-2.0
// Looks at many VMs side by side. Each look waits for several round trips to the LUN and to other
// nodes, so in turn they take long even on an idle host. The workers are processes, because the
// code that reads a VM keeps it in static memory.
#pragma once

#include <stddef.h>

struct json_object;

// Returns an array with one element for each item from `first` up to, but without, `end`.
typedef struct json_object *parallel_work(const void *context, size_t first, size_t end);

// Returns what `work(context, 0, count)` would, however long that takes. `work` may run in a child
// process without standard streams. A part whose process fails is done again in this one.
struct json_object *parallel_map(parallel_work *work, const void *context, size_t count);

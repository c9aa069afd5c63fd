// SPDX-License-Identifier: Apache-2.0
// What lunfs top shows, computed from two samples (fs/tool/top/top_sample.h). Rates are by each
// node's own clock, and unknown for a node that is missing from either sample.
#pragma once

#include "fs/tool/top/top_views.h"

// The rows of a view, unsorted; the caller releases them. `before` may be NULL. A row that needs
// attention has the member "alert".
struct json_object *top_rows(enum top_view_id view, struct json_object *before,
                             struct json_object *now);
// Sentences about what is wrong, the most important first; the caller releases them.
struct json_object *top_notices(struct json_object *now);

// SPDX-License-Identifier: Apache-2.0
// The argument vector of a route's command. Options are written as --name=VALUE and operands
// follow "--", so that no value can be taken for an option.
#pragma once

#include <stdbool.h>

#include "base/host/paths.h"
#include "hypervisor/web/broker/request.h"

struct text;

// Zeroed at first.
struct arguments {
    struct paths words;  // the first is "lunvm" or "lunfs"
    const char *content; // to be stored at `content_path` for the command, or NULL
};

// `content_path` may be NULL if the route has no FIELD_CONTENT. On false it has refused the
// request.
bool arguments_build(struct request *request, const char *content_path,
                     struct arguments *arguments);

// The route's title with the request's values.
void arguments_add_title(const struct request *request, struct text *title);

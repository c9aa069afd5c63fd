// SPDX-License-Identifier: Apache-2.0
// The call of a route's subcommand: its row, with the request's values confined to the volumes.
#pragma once

#include <stdbool.h>

#include "base/cli/request.h"
#include "hypervisor/web/broker/request.h"

struct text;

struct arguments {
    struct cli_request call;
    const char *content; // to be stored at `content_path` for the command, or NULL
};

#define ARGUMENTS(name)                                                                            \
    __attribute__((cleanup(arguments_deinit))) struct arguments name = {.content = NULL}
void arguments_deinit(struct arguments *arguments);

// `content_path` may be NULL if the route has no FIELD_CONTENT. On false it has refused the
// request.
bool arguments_build(struct request *request, const char *content_path,
                     struct arguments *arguments);

// The route's title with the request's values.
void arguments_add_title(const struct request *request, struct text *title);

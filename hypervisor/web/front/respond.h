// SPDX-License-Identifier: Apache-2.0
// HTTP responses. Every one passes through respond_queue, which adds the security headers.
#pragma once

#include <microhttpd.h>

#include "hypervisor/web/front/front.h"

struct json_object;

// Releases `response`; NULL closes the connection. `nonce` allows style elements that have it, or
// is NULL.
enum MHD_Result respond_queue(struct MHD_Connection *connection, unsigned status,
                              struct MHD_Response *response, const char *nonce);

// {"error": sentence, "code": N}. `allowed` is the value of the header Allow, or NULL.
enum MHD_Result respond_error(struct MHD_Connection *connection, unsigned status,
                              const char *sentence, const char *allowed);
enum MHD_Result respond_asset(struct MHD_Connection *connection, const struct asset *asset);
// Passes a worker's reply on, and closes `channel` when that is done.
enum MHD_Result respond_from_worker(const struct front *front, struct MHD_Connection *connection,
                                    struct json_object *head, int channel);

// SPDX-License-Identifier: Apache-2.0
// One HTTP request and its response, as libmicrohttpd's callbacks. Their first argument is the
// front.
#pragma once

#include <microhttpd.h>

// Called once for the headers, then for each part of the body, and last with no data.
enum MHD_Result exchange_advance(void *front, struct MHD_Connection *connection, const char *path,
                                 const char *method, const char *version, const char *data,
                                 size_t *data_length, void **state);
void exchange_end(void *front, struct MHD_Connection *connection, void **state,
                  enum MHD_RequestTerminationCode code);

// SPDX-License-Identifier: Apache-2.0
// A transfer with libcurl under a destination's settings, and the POST of JSON.
#pragma once

#include <curl/curl.h>
#include <stdint.h>

#include "hypervisor/manage/alerts/delivery.h"

struct destination;

// Adds the proxy and the verification to a prepared handle. A failure has a sentence in `why`.
CURLcode transfer_perform(CURL *curl, const struct destination *destination, uint64_t limit_ms,
                          struct text *why);
enum delivery transfer_post(const struct destination *destination, const char *url,
                            const char *body, struct text *why);
// What an HTTP status means, with a sentence in `why` unless it is a success.
enum delivery transfer_judge_status(long status, struct text *why);

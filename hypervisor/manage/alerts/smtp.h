// SPDX-License-Identifier: Apache-2.0
// Hands a mail to a destination's server.
#pragma once

#include "hypervisor/manage/alerts/delivery.h"

struct destination;

// As delivery_send.
enum delivery smtp_send(const struct destination *destination, struct json_object *batch,
                        bool is_strict, struct text *why);

// SPDX-License-Identifier: Apache-2.0
// Sends through the Python library apprise, with apprise_bridge.py. Secrets pass only through that
// program's standard input, and nothing that apprise logs is kept.
#pragma once

#include "hypervisor/manage/alerts/delivery.h"

struct destination;

// Whether this host's apprise can use the destination. Sends nothing. False with a sentence in
// `why`.
bool apprise_check(const struct destination *destination, struct text *why);
// As delivery_send.
enum delivery apprise_send(const struct destination *destination, struct json_object *batch,
                           struct text *why);

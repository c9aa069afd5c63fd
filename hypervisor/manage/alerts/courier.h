// SPDX-License-Identifier: Apache-2.0
// Gets a batch (message.h) past a receiver whose limits are not known, in order:
//
//   rejected ─► half as many notices ─► one ─► that one shortened ─► a stand-in without its text
//
// A receiver that rejects even the stand-in takes nothing, so the notice keeps waiting.
#pragma once

#include <stddef.h>

#include "hypervisor/manage/alerts/delivery.h"

struct courier {
    enum delivery (*send)(void *context, struct json_object *batch, struct text *why);
    void *context;
    // An object that it updates, and that the outbox keeps as "courier": one rejection can take all
    // the time of a round, or all of a receiver's quota.
    struct json_object *memory;
};

// Returns how many of the first notices have arrived; if none, `why` has a sentence. It leaves the
// rest to the next round after some seconds, and begins no message after DELIVERY_S.
size_t courier_deliver(const struct courier *courier, struct json_object *batch, struct text *why);

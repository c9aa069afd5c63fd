// SPDX-License-Identifier: Apache-2.0
// Sends one batch (message.h) to one destination as one message. No redirect is followed, and only
// the destination's own proxy is used, so a secret goes only where the administrator has said.
#pragma once

#include <stdbool.h>

struct json_object;
struct text;

enum { DELIVERY_S = 20 };

enum delivery {
    DELIVERY_SENT,
    DELIVERY_FAILED,   // as any other message would have
    DELIVERY_REJECTED, // perhaps for its size or its text
    DELIVERY_DEFERRED, // the mail server has refused an address temporarily
    DELIVERY_REFUSED,  // or for good
};

// Takes at most DELIVERY_S. A mail is sent only if the server accepts all its recipients, or unless
// `is_strict` one. `why` gets a sentence unless it is sent.
enum delivery delivery_send(struct json_object *stored, struct json_object *batch, bool is_strict,
                            struct text *why);

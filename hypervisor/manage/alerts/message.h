// SPDX-License-Identifier: Apache-2.0
// What a destination is sent. A batch is also the body of a webhook:
//
//   {"cluster", "sender", "dropped", "notices": [...]}; docs/reference/metrics.md has their members
//
// Names and messages come from users and guests, and stay text in every form.
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct destination;
struct json_object;
struct text;

enum { MESSAGE_LINE_BYTES = 4096 };

// A batch without notices; the caller's.
struct json_object *message_new_batch(void);
// The whole mail with its headers, in ASCII with CRLF. The caller frees it.
char *message_make_mail(const struct destination *destination, struct json_object *batch);
// A line for each notice. The caller frees it.
char *message_make_text(struct json_object *batch);
// Both return JSON, which the caller frees, or NULL if the batch is too large. A webhook's has a
// summary in "text" for chat services, with every error. The Adaptive Card is for Teams.
char *message_make_webhook(struct json_object *batch);
char *message_make_card(struct json_object *batch);

bool message_is_resolved(struct json_object *notice);
struct json_object *message_find_most_urgent(struct json_object *batch);
// "[CLUSTER] LEVEL: MESSAGE", without control characters.
void message_add_line(struct text *line, struct json_object *batch, struct json_object *notice);
// Leaves out the middle of what is too long, because a message ends with its cause.
void message_add_shortened(struct text *text, const char *whole, size_t bytes_max);

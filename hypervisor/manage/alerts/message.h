// SPDX-License-Identifier: Apache-2.0
// What a destination is sent. A batch is also the body of a webhook:
//
//   {"cluster", "sender", "dropped", "notices": [...]}; docs/admin/metrics.md has their members
//
// Names and messages come from users and guests, and stay text in every form.
#pragma once

struct destination;
struct json_object;

// A batch without notices; the caller's.
struct json_object *message_new_batch(void);
// The whole mail with its headers, in ASCII with CRLF. The caller frees it.
char *message_make_mail(const struct destination *destination, struct json_object *batch);
// JSON, with a summary in "text" for chat services. The caller frees it.
char *message_make_webhook(struct json_object *batch);

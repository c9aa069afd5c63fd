// SPDX-License-Identifier: Apache-2.0
// The cluster's rule for logins: whether every user needs a second factor. It is stored with the
// users, so each host's copy has it. The session of a user who lacks a required factor can only set
// one up. Tokens are not affected, but such a session cannot create one.
#pragma once

struct json_object;
struct text;

// Both return 0 and the schema Policy, which is the caller's; or an HTTP status with the cause in
// `said`.

int policy_read(struct json_object **policy, struct text *said);
// `second_factor` is as typed. After a success `said` has the sentence for the event.
int policy_set(const char *second_factor, struct json_object **policy, struct text *said);

// SPDX-License-Identifier: Apache-2.0
// Reading what a ledger of alerts (hypervisor/manage/alerts/ledger.h) has for each destination.
#pragma once

struct json_object;
struct text;

#define STORED_LEDGER "ledger.json"

// The newer of `stored`, which may be NULL, and this host's copy of that ledger. The caller's, and
// never NULL.
struct json_object *outbox_choose_ledger(const char *name, struct json_object *stored);
// The same for the sender's ledger of these settings (settings.h).
struct json_object *outbox_read_ledger(struct json_object *settings);

enum { DESTINATION_ID_BYTES = 100 };
// Appends what tells a destination from an earlier one of the same name.
void destination_add_id(struct text *id, struct json_object *destination);
// {"notices", "dropped", "sent_ms", "error", "omission"}, and the members that backlog.h and
// courier.h name; NULL if `state` has none.
struct json_object *ledger_outbox(struct json_object *state, struct json_object *destination);
// Why alerts do not reach its destination, or NULL.
const char *outbox_error(struct json_object *outbox);

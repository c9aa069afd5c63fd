// SPDX-License-Identifier: Apache-2.0
// Errors are never dropped, but the ledger is read in every round and must stay small. So the
// middle of a long queue of errors is stored in pages, which are files in
// VOLUME/.lunvm/alert-backlog:
//
//   the first "ahead" of an outbox's "notices" | the pages of its "backlog" | its other notices
//
// A page stays where it is when the settings move.
#pragma once

#include <stddef.h>

struct json_object;

enum { BACKLOG_PAGE_NOTICES = 500 };

// Before sending: reads the next page of an outbox if it is due, and writes new ones to `volume`.
// What cannot be written stays in the outbox.
void backlog_balance(struct json_object *outbox, const char *volume);
// Removes the pages that only the earlier state of a ledger has, once the later one is stored.
void backlog_sweep(struct json_object *earlier, struct json_object *later);
// The notices of an outbox, with those in its pages.
size_t backlog_count_waiting(struct json_object *outbox);

// SPDX-License-Identifier: Apache-2.0
// What a sender remembers: the conditions that hold, the events that it has seen, and for each
// destination an outbox of notices. It does no I/O, and gets the time from its caller.
//
//   found ─► pending ─ for "for_s" ─► firing ─ absent for a minute ─► resolved
//
// A condition is known by its "key" or its message, which has no figure that changes. It is absent
// only if its "source" has been looked at, so silence resolves nothing.
//
// An outbox is sent by level, and within a level in the order of arrival. Only lesser notices than
// errors are paced, or dropped beyond LEDGER_OUTBOX_MAX.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "hypervisor/manage/alerts/state/outbox.h"

struct json_object;

enum { LEDGER_OUTBOX_MAX = 1000, LEDGER_BATCH_MAX = 100 };

struct ledger {
    struct json_object *state; // may begin as an empty object
    struct json_object *destinations;
    uint64_t now_ms;
    unsigned speed; // divides every wait; 1 except in tests
};

// Before the others: makes what `state` lacks, and forgets destinations that have been removed.
void ledger_prepare(const struct ledger *ledger);
// `report` has the arrays "conditions" and "sources" (health/condition.h). Unless it `begins`, only
// known conditions are followed to their end.
void ledger_take_conditions(const struct ledger *ledger, struct json_object *report, bool begins);
// Of a member of the state's "conditions": it is firing, and has held in the last round.
bool ledger_is_announced(struct json_object *condition);
// Of `lunfs events --json`. One that is repeated has no effect.
void ledger_take_event(const struct ledger *ledger, struct json_object *event);
// After those of a round: forgets old events. Ones that are as old are ignored from then on.
void ledger_forget_events(const struct ledger *ledger);

// Puts its notices into the order of sending, and returns the number of errors.
size_t ledger_sort_outbox(struct json_object *outbox);
// Whether it has notices, and no unsettled batch, failure or excess of messages makes it wait.
bool ledger_is_due(const struct ledger *ledger, struct json_object *destination);
// Puts its first notices into `batch` (message.h). They stay in the outbox, and new ones wait
// beside it until the batch is settled.
void ledger_fill_batch(const struct ledger *ledger, struct json_object *destination,
                       struct json_object *batch);
// `error` is NULL if the batch was sent, which may have been cut to its first notices. True for the
// first failure in a row.
bool ledger_settle(const struct ledger *ledger, struct json_object *destination,
                   struct json_object *batch, const char *error);
// Whether a recipient that the server defers is left out: it has kept the others waiting for
// minutes, or was left out the last time.
bool ledger_may_omit(const struct ledger *ledger, struct json_object *destination);
// After a batch was sent: why some recipient has not got it, or NULL. True for the first in a row.
bool ledger_note_omission(const struct ledger *ledger, struct json_object *destination,
                          const char *omission);
// Whether a condition is known or a notice waits.
bool ledger_is_busy(struct json_object *state);

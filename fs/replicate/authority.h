// SPDX-License-Identifier: Apache-2.0
// Whether a primary directory may be used, or the other site has been promoted in its place (rule
// 130). That site is asked. If it does not answer, it counts whether this site has been up since it
// last knew that it was the only primary. No clock is asked for that:
//
//   host 1   ──mounted──────┤    ├──mounted──────✗          ├──mounted──
//   host 2        ├──mounted────────┤                          ├──mounted──
//   era      ├──────────────── 5f0c ─────────────┤          ├── 91aa ──
//
// An era lasts while some host has the volume mounted. MOUNT/.replication has an attribute with the
// era and its latest mounts, and each record's folder one with the era of its last contact. Nothing
// here needs the lock.
#pragma once

#include "fs/replicate/replicated.h"

enum { AUTHORITY_ERA_BYTES = 64 };

// The present era of the volume, or "" if that cannot be told. With `records`, this host carries it
// over to the present mounts, or begins the next. That must happen before all former ones have
// gone.
void authority_find_era(const char *mount, bool records, char era[AUTHORITY_ERA_BYTES]);
// Of a record of replicated_list: only an answer or a person can let its directory be used.
bool authority_is_unconfirmed(struct json_object *listed, const char *era);

// Whether it has sent a state, and has been down since the last answer. It must then not make a new
// replica, whose answer would pass for a confirmation.
bool authority_expects_replica(const struct replicated *source);

// Each is best effort. This site is the only primary:
void authority_confirm(const struct replicated *source);
// Asks the other site, and records the answer.
void authority_ask(const struct replicated *source);

enum authority_word {
    AUTHORITY_NO_WORD,
    AUTHORITY_FORCED,    // a site that does not answer has not been promoted
    AUTHORITY_RECOVERED, // the directory has come from a backup, which knows of no contact
};

// Of the directory, or the nearest one above it that is replicated. The result is the caller's, or
// NULL with the reason in `why`. Its "verdict" is "use", "doubt" (use it, but the other site has
// not answered), "wait" or "replaced". Unless all is well, it has a "reason" and the target's
// "hosts". If the target has answered, "state_time" is that of its newest state.
struct json_object *authority_check(const char *path, enum authority_word word, struct text *why);

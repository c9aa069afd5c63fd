// SPDX-License-Identifier: Apache-2.0
// The destinations of the cluster: {"version": 1, "destinations": [...]} in
// one record of the store. Each host also keeps a copy, with
// the "volume", so that it can still say that it has lost that volume.
#pragma once

#include <stdbool.h>

struct json_object;
struct text;

#define SETTINGS_FOLDER        "alerts"
#define SETTINGS_SENDER_FOLDER SETTINGS_FOLDER "/sender" // only the sender writes there

enum { SETTINGS_DESTINATIONS_MAX = 16 };

// The stored settings with their "volume", which are the caller's. Without any, they have no
// destination and no volume. NULL with a sentence in `why`.
struct json_object *settings_read(struct text *why);
// Lets `change` work on the array of destinations under a lock, and stores the result if it returns
// true. False with a sentence in `why`.
typedef bool settings_changer(struct json_object *destinations, const void *context,
                              struct text *why);
bool settings_change(settings_changer *change, const void *context, struct text *why);

// False with a sentence in `why` if the destinations came with a copy of a volume (rule 105).
bool settings_check_original(struct text *why);

// Makes this host's copy equal to what is stored, if that can be read. On a copy of a volume it has
// none, and so no alert is sent, unless it has sent that volume's with release 0.3.0.
// False with a sentence in `why` if the copy cannot be written.
bool settings_renew_copy(struct text *why);
// The caller's; NULL if there is no destination. Touches no volume.
struct json_object *settings_read_copy(void);

// SPDX-License-Identifier: Apache-2.0
// The ways out when a volume is lost or copied. What returns false has put one sentence into `why`.
#pragma once

#include <stdbool.h>

struct text;

// Gives the home up for lost, and makes the volume at `mount` the home of what is left: the records
// on the mounted volumes, and the users and alert destinations as this host has last read them.
// Refused while the store is in reach. If the old home returns, its records are set aside.
bool store_reset(const char *mount, struct text *why);

// Called after all checks and before the first change, with the UUID of the original, if a sign
// tells it. It is called again if the command is repeated after a kill.
typedef bool store_adopter(void *context, const char *mount, const char *original,
                           struct text *why);
// The copy at `mount` takes its original's place, as the home if that was the home. Refused while
// the original is mounted here.
bool store_adopt(const char *mount, store_adopter *prepare, void *context, struct text *why);
// The copy becomes a volume of its own, and what would act outside is set aside (archive.h). So
// are its users and tokens, if this host has a store already.
bool store_separate(const char *mount, store_adopter *prepare, void *context, struct text *why);

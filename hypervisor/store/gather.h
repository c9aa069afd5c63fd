// SPDX-License-Identifier: Apache-2.0
// Brings a volume's records to the home. Each is written there before it is removed, so a kill
// loses none, and the next call continues. A record whose name is taken by another gets a number
// after it. The caller holds the lock of the home's sign.
#pragma once

#include <stdbool.h>

struct text;

// Whether the volume has a record that belongs in the home, or may have one.
bool gather_is_needed(const char *volume);
// Waits up to `patience_ms` for each lock, such as that of a running backup job. Moves what it can;
// false with a sentence in `why` if something has stayed.
bool gather_volume(const char *volume, const char *home, unsigned patience_ms, struct text *why);

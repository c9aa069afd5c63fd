// SPDX-License-Identifier: Apache-2.0
// Which watcher (watcher.h) works on this host. Each holds a lock on a file in /run/lunvm, and
// touches that file after each round, so one that is dead or frozen does not count.
#pragma once

#include <stdbool.h>

enum watcher_kind { WATCHER_OF_SERVICE, WATCHER_STAND_IN };

// Returns the file, which the caller keeps open; or -1 if another process has it.
int watcher_presence_take(enum watcher_kind kind);
void watcher_presence_renew(int file);
// Not for the caller's own kind, because closing the file would release the lock.
bool watcher_is_present(enum watcher_kind kind);

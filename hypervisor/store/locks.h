// SPDX-License-Identifier: Apache-2.0
// Locks of the whole cluster, which lie in the store's home.
#pragma once

#include <stdbool.h>

struct remarks;
struct text;

enum store_lock_kind {
    STORE_LOCK_PLACEMENT, // held while a command decides where VMs go; waited for
    STORE_LOCK_REBALANCE, // held while the migrations of a plan are made; CODE_BUSY if it is held
    STORE_LOCK_KEYS,      // for store_lock_take_key
};

struct store_lock {
    int file;
    bool is_held;
};

// A child process does not inherit it. False with a sentence in `why`.
bool store_lock_take(struct store_lock *lock, enum store_lock_kind kind, struct text *why);
// The placement lock for work that must not fail without it. That is a warning, if there is a
// volume.
void store_lock_take_or_warn(struct store_lock *lock, const struct remarks *remarks);
// Waits for the lock on one key, the ID or the name of a VM that is being declared.
bool store_lock_take_key(struct store_lock *lock, const char *key, struct text *why);
// For a child that outlives the command without running another program. It has not inherited the
// locks, but their files, which would keep their volumes from being unmounted.
void store_lock_close_inherited(void);
// A zeroed one is not held.
void store_lock_release(struct store_lock *lock);
#define STORE_LOCK(name)                                                                           \
    __attribute__((cleanup(store_lock_release))) struct store_lock name = {.is_held = false}

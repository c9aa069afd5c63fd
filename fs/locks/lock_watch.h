// SPDX-License-Identifier: Apache-2.0
// For a lock that never yields (LOCK_OWNER): its holder can hear that another node waits for it.
#pragma once

struct cluster_lock;

struct lock_watcher {
    void (*asked)(struct lock_watcher *watcher); // on the metadata thread; must not wait
};

// The caller keeps a reference to the lock until it has set the watcher to NULL again.
void cluster_lock_watch(struct cluster_lock *lock, struct lock_watcher *watcher);

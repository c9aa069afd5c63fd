// SPDX-License-Identifier: Apache-2.0
// LOCK_INODE of any number of inodes, EXCLUSIVE: what a lock set has no room for. They are taken in
// the order of their numbers, and let go one by one.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct cluster_lock;
struct volume;

struct inode_locks {
    struct volume *volume;
    struct inode_lock {
        uint64_t number;
        struct cluster_lock *lock; // NULL: not held, or not any more
        unsigned uses;             // how often the number was named
    } * locks;                     // ascending
    size_t count;
};

// Waits for all of them, interruptibly; nothing that ranks behind them is held. A number may be
// named several times. 0, or an error with nothing held.
int inode_locks_acquire(struct inode_locks *locks, struct volume *volume, const uint64_t *numbers,
                        size_t count);
// Takes further ones, out of order, so each wait is limited by lock_patience(`patience`). 0; an
// error, such as -EINPROGRESS, after which the caller releases all.
int inode_locks_add(struct inode_locks *locks, const uint64_t *numbers, size_t count,
                    unsigned patience);
// Counts the uses again, by these numbers, which are held. All other locks are released.
void inode_locks_keep(struct inode_locks *locks, const uint64_t *numbers, size_t count);
// The place in `locks` of a number that was named.
size_t inode_locks_index(const struct inode_locks *locks, uint64_t number);
// How often the number was named and not dropped since.
unsigned inode_locks_uses(const struct inode_locks *locks, uint64_t number);
// Whether cluster_lock_is_wanted of one that is held.
bool inode_locks_are_wanted(const struct inode_locks *locks);
// The same for one of them.
bool inode_locks_is_wanted(const struct inode_locks *locks, uint64_t number);
// One use of the number less; with the last one its lock goes.
void inode_locks_drop(struct inode_locks *locks, uint64_t number);
// All that are left. Pauses if there are many.
void inode_locks_release(struct inode_locks *locks);

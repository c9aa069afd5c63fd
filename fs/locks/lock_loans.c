// SPDX-License-Identifier: Apache-2.0
// Loans: what the kernel may keep of what a lock protects without asking again.
// docs/internals/caching.md has the whole; this is the part that a lock has in it.
//
//   lend      the right is here and stays: noted at the lock
//   callback  demotion: nothing more is lent ─► recall ─► reads that were let in end ─► quiesce
//
// A loan outlives the answer that carries it: the answer may still be on its way to the process
// that asked when the recall has already ended. That is harmless only where the kernel dates
// what it is told by the moment of the question, which decides what may be lent in which answer.
#include "base/check.h"
#include "base/sabotage.h"
#include "fs/locks/cluster_lock_private.h"
#include "fs/locks/lock_types.h"

static struct cluster_lock *find(struct lock_table *table, struct lock_name name)
{
    struct lock_key key = {.id = name.id, .type = name.type};
    struct cluster_lock *lock;
    HASH_FIND(by_key, table->by_key, &key, sizeof(key), lock);
    return lock;
}

// Beside nodes that write nothing is lent, not even attributes: calling them in lets reads in, and
// the pages that these fill would be behind at once.
bool cluster_lock_lend(struct lock_table *table, struct lock_name name, uint64_t node,
                       unsigned loans)
{
    struct cluster_lock *lock = find(table, name);
    if (table->volume->borrower == NULL || table->failure != 0 || lock == NULL ||
        lock->right == RIGHT_NONE || lock->right == RIGHT_TOGETHER || must_go_down(lock))
        return false;
    // A number's earlier life has nothing lent any more that anybody could ask for.
    lock->loans = lock->loan_node == node ? lock->loans | loans : loans;
    lock->loan_node = node;
    return true;
}

bool cluster_lock_lend_pages(struct cluster_lock *lock, uint64_t node, unsigned loans)
{
    bool others_write = lock->right == RIGHT_TOGETHER && !SABOTAGE(together_fills_pages);
    if (lock->table->volume->borrower == NULL || is_going_down(lock) || others_write)
        return false;
    lock->loans = lock->loan_node == node ? lock->loans | loans : loans;
    lock->loan_node = node;
    return true;
}

// What is being called in may still be there.
unsigned cluster_lock_loans(const struct cluster_lock *lock)
{
    return lock->loans | (lock->recalled_loans & LOAN_PAGES);
}

bool cluster_lock_is_recalling_pages(const struct cluster_lock *lock)
{
    return (lock->recalled_loans & LOAN_PAGES) != 0;
}

// A read that came before the kernel is told holds a page that the kernel waits for, and drops. One
// that comes later may be of a page that it has been past: then it is told again. Neither was lent.
static void tell(struct cluster_lock *lock, struct loan_recall *what)
{
    struct borrower *borrower = lock->table->volume->borrower;
    lock_state_apply(&lock->recall, ON_RECALL);
    lock->recalled_loans = what->loans;
    while (is_recalling(lock)) {
        cluster_lock_let_in(lock);
        what->loans = lock->recalled_loans;
        lock_state_apply(&lock->recall, ON_NOTIFY);
        borrower->recall(borrower, what);
        lock_state_apply(&lock->recall, ON_DROPPED);
    }
    lock->recalled_loans = 0;
}

static void stop_filling(struct cluster_lock *lock)
{
    const struct lock_hooks *hooks = cluster_lock_hooks(lock);
    if (hooks->stop_filling != NULL)
        hooks->stop_filling(lock->table->volume, lock);
}

void cluster_lock_recall_is_stuck(struct cluster_lock *lock)
{
    lock_state_apply(&lock->recall, ON_SLOW);
    stop_filling(lock);
    cluster_lock_let_in(lock);
}

bool cluster_lock_recall_needs_fills(const struct cluster_lock *lock)
{
    return is_going_down(lock) || lets_reads_in(lock);
}

void cluster_lock_call_in(struct cluster_lock *lock, unsigned loans, uint64_t offset,
                          uint64_t length)
{
    struct wait_queue *ended = &lock->table->let_in;
    if (SABOTAGE(recall_once_begun_is_done) && (lock->loans & loans) == 0)
        return;
    // What others call in is not lent any more either, but the kernel may not have dropped it yet.
    while (is_recalling(lock))
        wait_queue_wait(scheduler_of(lock), ended);
    struct loan_recall what = {lock, lock->loan_node, lock->loans & loans, offset, length};
    if (what.loans == 0 || lock->table->volume->borrower == NULL)
        return;
    if (length == 0) {
        lock->loans &= ~loans;
        stop_filling(lock);
    }
    if (!SABOTAGE(lend_skip_recall))
        tell(lock, &what);
    wait_queue_wake_all(scheduler_of(lock), ended);
}

void lock_table_recall(struct lock_table *table, struct lock_name name)
{
    struct cluster_lock *lock = cluster_lock_get(table, name);
    cluster_lock_call_in(lock, LOAN_ATTRIBUTES | LOAN_NAMES, 0, 0);
    cluster_lock_put(lock);
}

void cluster_lock_recall_pages(struct cluster_lock *lock, uint64_t offset, uint64_t length)
{
    CHECK(lock->shared_holders > lock->recall_holds);
    lock->recall_holds++;
    cluster_lock_call_in(lock, LOAN_PAGES | LOAN_WRITABLE, offset, length);
    lock->recall_holds--;
}

void cluster_lock_note_may_differ(const struct cluster_lock *lock)
{
    struct borrower *borrower = lock->table->volume->borrower;
    if (lock->key.type == LOCK_INODE && borrower != NULL && borrower->inode_may_differ != NULL)
        borrower->inode_may_differ(borrower, lock->key.id);
}

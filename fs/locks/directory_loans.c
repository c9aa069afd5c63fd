// SPDX-License-Identifier: Apache-2.0
#include "fs/locks/directory_loans.h"

#include <stddef.h>

#include "base/sabotage.h"

enum { REQUESTS_UNTIL_KNOWN = 3 };

// Inode numbers are block numbers and often regularly spaced, so they are hashed.
static struct directory_loan *place_of(struct directory_loans *loans, uint64_t inode)
{
    return &loans->by_hash[inode * 0x9e3779b97f4a7c15U >> (64 - DIRECTORY_LOAN_BITS)];
}

static void end(struct directory_loans *loans, struct directory_loan *loan)
{
    if (loan->is_lent && !SABOTAGE(directory_skip_invalidation))
        loans->invalidate(loans, loan->last.node);
    loan->is_lent = false;
}

static bool is_same(const struct directory_reply *a, const struct directory_reply *b)
{
    return a->inode == b->inode && a->node == b->node && a->mode == b->mode && a->uid == b->uid &&
           a->gid == b->gid && a->has_xattrs == b->has_xattrs;
}

static void restart_if_different(struct directory_loans *loans, struct directory_loan *loan,
                                 const struct directory_reply *reply)
{
    if (is_same(&loan->last, reply))
        return;
    end(loans, loan);
    *loan = (struct directory_loan){.last = *reply};
}

// How often the thread has asked since the permissions changed, this request included.
static uint32_t count_request(struct directory_loan *loan, uint32_t thread)
{
    size_t index = thread % DIRECTORY_LOAN_THREADS;
    if (loan->askers[index].thread != thread)
        loan->askers[index].request_count = 0;
    loan->askers[index].thread = thread;
    return ++loan->askers[index].request_count;
}

bool directory_loans_lend(struct directory_loans *loans, const struct directory_reply *reply,
                          uint32_t thread, bool has_lock)
{
    struct directory_loan *loan = place_of(loans, reply->inode);
    restart_if_different(loans, loan, reply);
    if (!loan->is_known && thread != 0)
        loan->is_known = count_request(loan, thread) >= REQUESTS_UNTIL_KNOWN;
    if (!has_lock || reply->has_xattrs || (!loan->is_known && !SABOTAGE(directory_lend_at_once)))
        return false;
    loan->is_lent = true;
    return true;
}

void directory_loans_note(struct directory_loans *loans, const struct directory_reply *reply)
{
    struct directory_loan *loan = place_of(loans, reply->inode);
    if (loan->last.inode == reply->inode)
        restart_if_different(loans, loan, reply);
}

void directory_loans_end(struct directory_loans *loans, uint64_t inode)
{
    struct directory_loan *loan = place_of(loans, inode);
    if (loan->last.inode == inode)
        end(loans, loan);
}

void directory_loans_end_all(struct directory_loans *loans)
{
    for (size_t i = 0; i < sizeof(loans->by_hash) / sizeof(loans->by_hash[0]); i++)
        end(loans, &loans->by_hash[i]);
}

// SPDX-License-Identifier: Apache-2.0
// Decides when the kernel may cache a directory's attributes, which it needs for each path through
// that directory, and invalidates them (rule 71). Nothing here waits.
//
// The kernel discards a GETATTR reply that crosses an invalidation, and then checks permissions
// against the attributes that it had before:
//
//   B  chmod 700 d                          create in d: takes d's lock
//   A               GETATTR: 700, cached ── invalidation ── reply discarded ── access under 755
//
// So attributes are cached only once the kernel is known to have the present mode and owners. One
// thread's third request shows that: the second began after the last invalidation, and the thread
// has taken in its reply.
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { DIRECTORY_LOAN_BITS = 8, DIRECTORY_LOAN_THREADS = 4 };

// What a reply says about a directory, as far as a permission check uses it.
struct directory_reply {
    uint64_t inode;
    uint64_t node; // what the kernel calls it; never 0
    uint32_t mode, uid, gid;
    bool has_xattrs; // perhaps an ACL, which the kernel fetches separately: never cached
};

struct directory_loan {
    struct directory_reply last;
    struct {
        uint32_t thread;
        uint32_t request_count;
    } askers[DIRECTORY_LOAN_THREADS];
    bool is_known; // the kernel has the permissions of `last`
    bool is_lent;
};

// Zeroed, with `invalidate` set, before the first use. A directory displaces another of its hash.
struct directory_loans {
    // Makes the kernel drop the node's attributes, and discard the replies that are on their way.
    void (*invalidate)(struct directory_loans *loans, uint64_t node);
    struct directory_loan by_hash[1 << DIRECTORY_LOAN_BITS];
};

// Before the reply to a GETATTR of `thread` (0: not known), with no wait since the attributes were
// read. `has_lock`: this node still has the directory's lock. True if the reply may be cached.
bool directory_loans_lend(struct directory_loans *loans, const struct directory_reply *reply,
                          uint32_t thread, bool has_lock);
// Before any other reply that carries the directory's attributes.
void directory_loans_note(struct directory_loans *loans, const struct directory_reply *reply);
// The inode, of any type, has been changed or may be from now on.
void directory_loans_end(struct directory_loans *loans, uint64_t inode);
void directory_loans_end_all(struct directory_loans *loans);

// SPDX-License-Identifier: Apache-2.0
// A directory whose attributes are cached by fs/locks/directory_loans.h. The kernel is that of
// Linux 6.1: after its own change it marks the attributes invalid but does not date that, and it
// checks permissions against what it has stored, also when it has just discarded a reply.
#include "tests/sim/lock/loan_world.h"

#include "base/check.h"

enum { BURST = 4 };

static void invalidate(struct directory_loans *loans, uint64_t node_id)
{
    struct node *node = (struct node *)((char *)loans - offsetof(struct node, directory_loans));
    CHECK(node_id == DIRECTORY);
    node->directory.is_valid = false;
    node->directory.version = ++node->version;
}

static void inode_may_differ(struct borrower *borrower, uint64_t inode)
{
    struct node *node = (struct node *)((char *)borrower - offsetof(struct node, borrower));
    directory_loans_end(&node->directory_loans, inode);
}

void loan_directory_init(struct node *node)
{
    node->directory_loans.invalidate = invalidate;
    node->borrower.inode_may_differ = inode_may_differ;
}

static struct directory_state answer(struct node *node, uint32_t thread, bool *is_lent)
{
    struct cluster_lock *lock = loan_lock_of(node, DIRECTORY);
    CHECK(cluster_lock_acquire(lock, LOCK_SHARED, 0) == 0);
    loan_delay(node->world);
    struct directory_state now = node->world->directory;
    cluster_lock_release(lock, LOCK_SHARED);
    struct directory_reply reply = {.inode = DIRECTORY, .node = DIRECTORY, .mode = now.mode};
    bool has_lock = cluster_lock_lend(node->volume.locks, cluster_lock_name(lock), DIRECTORY, 0);
    *is_lent = directory_loans_lend(&node->directory_loans, &reply, thread, has_lock);
    cluster_lock_put(lock);
    return now;
}

// The time that stat(2) returns, and the mode that a permission check uses.
static struct directory_state ask(struct node *node, uint32_t thread)
{
    struct kept_directory *kept = &node->directory;
    uint64_t asked_at = node->version;
    bool is_lent;
    if (kept->is_valid) {
        node->world->result->tally.directories_kept++;
        return kept->state;
    }
    loan_delay(node->world);
    struct directory_state seen = answer(node, thread, &is_lent);
    loan_delay(node->world);
    if (kept->version <= asked_at && seen.time >= kept->state.time) {
        kept->is_valid = is_lent;
        kept->state = seen;
    }
    seen.mode = kept->state.mode;
    return seen;
}

static void look(struct node *node, uint32_t thread)
{
    struct directory_state least = node->world->directory_complete;
    struct directory_state seen = ask(node, thread);
    if (seen.time < least.time || seen.mode < least.mode)
        loan_fail(node->world, "node %d used time %u and mode %u of a directory, complete: %u, %u",
                  node->index + 1, seen.time, seen.mode, least.time, least.mode);
}

// A create, or a chmod.
static void change(struct node *node, bool changes_mode)
{
    struct world *world = node->world;
    struct cluster_lock *lock = loan_lock_of(node, DIRECTORY);
    CHECK(cluster_lock_acquire(lock, LOCK_EXCLUSIVE, 0) == 0);
    loan_delay(world);
    world->directory.time++;
    world->directory.mode += changes_mode;
    struct directory_state made = world->directory;
    cluster_lock_release(lock, LOCK_EXCLUSIVE);
    cluster_lock_put(lock);
    loan_delay(world);
    node->directory.is_valid = false;
    if (made.time > world->directory_complete.time)
        world->directory_complete = made;
}

void loan_directory_operate(struct node *node, uint32_t thread)
{
    uint64_t choice = random_below(&node->world->random, 12);
    if (choice < 4) {
        change(node, choice == 0);
        return;
    }
    for (unsigned i = 0; i < BURST; i++)
        look(node, thread);
}

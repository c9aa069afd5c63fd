// SPDX-License-Identifier: Apache-2.0
// Between the files of this folder alone.
#pragma once

#include <sys/queue.h>
#include <uthash.h>

#include "base/runtime/coroutine.h"
#include "base/runtime/environment.h"
#include "fs/locks/cluster_lock.h"
#include "fs/quota/quota.h"
#include "fs/quota/quota_shortage.h"
#include "fs/structures/slot_tree.h"
#include "fs/structures/transaction.h"

enum { LEDGER_ENTRIES_ALL = QUOTA_LEDGER_ENTRIES * QUOTA_LEDGER_BLOCKS };

// 16 MiB. A share with no more extra than this is near a limit, and is not kept for a writer.
enum { QUOTA_SMALL_SHARE_BLOCKS = 4096 };

// An owner with files that are open for writing on this node (quota_writer.c).
struct quota_writing_owner {
    UT_hash_handle by_key;
    uint64_t key; // quota_key
    struct quota_owner owner;
    unsigned file_count;
    uint64_t retry_ns; // boot clock: after a renewal that has failed, the earliest next one
};

struct quota {
    struct volume *volume;
    struct cluster_lock *ledger_lock; // of our slot; referenced for good
    bool is_known;       // whether the feature bits were looked at since LOCK_FREEZE came
    uint64_t look_count; // how often it went
    bool is_on;
    bool is_ledger_bad;                         // ours cannot be read: nothing is charged
    struct quota_writing_owner *writing_owners; // by key
    struct quota_shortage shortages[QUOTA_SHORTAGES_MAX];
    uint64_t shortages_until_ns; // the end of the last one
    // Settles and renews shares in the background (quota_idle.c).
    struct environment_timer timer;
    uint64_t due_ns; // of the next pass, also while one runs; 0: none
    bool is_armed, is_settling, is_stopped;
    struct wait_queue idle;
    // A switch (quota_switch.c).
    enum quota_phase phase;
    uint64_t counted;
    int ended;
    struct coroutine *switcher; // NULL until it runs
    bool is_switching, is_cancelled;
    LIST_HEAD(, quota_watch_record) watch_records; // for any node's count (quota_watch.c)
};

// --- ledgers (quota_ledger.c) --------------------------------------------------------------------

// A slot's, while its lock is cached here.
struct quota_ledger {
    uint32_t slot;
    struct cache_block *blocks[QUOTA_LEDGER_BLOCKS];
    uint64_t keys[LEDGER_ENTRIES_ALL];    // quota_key + 1 of the owner; 0: unused
    uint64_t used_ns[LEDGER_ENTRIES_ALL]; // by this node, last
    uint64_t uses[LEDGER_ENTRIES_ALL];    // the same, counted: time may stand still meanwhile
    bool is_renewed[LEDGER_ENTRIES_ALL];  // and not used since
    uint64_t use_count;
};

// Of a slot whose LOCK_LEDGER the caller holds in `lock`; read on first use, and kept as long as
// the right. 0 or -ERROR_BLOCK_*, -errno. Waits.
int quota_ledger_get(struct volume *volume, struct cluster_lock *lock, uint32_t slot,
                     struct quota_ledger **ledger);
// The owner's entry; negative if it has none.
int quota_ledger_find(const struct quota_ledger *ledger, struct quota_owner owner);
// A place for a new one; negative if there is none.
int quota_ledger_find_free(const struct quota_ledger *ledger);
void quota_entry_read(const struct quota_ledger *ledger, int index,
                      struct format_quota_entry *entry);
// In a handle: one credit.
void quota_entry_write(struct quota_ledger *ledger, struct journal_handle *handle, int index,
                       const struct format_quota_entry *entry);
// After the handle that wrote it has ended: what quota_ledger_find says from now on.
void quota_entry_note(struct quota_ledger *ledger, int index,
                      const struct format_quota_entry *entry);
// After `result`, of what must not fail: true if it is an error of a path, which passes, and some
// time went by: it is to be tried again. `tries` begins at 0. Holding no ledger. Waits.
bool quota_waits_out(struct quota *quota, int result, unsigned *tries);
// This node uses it now.
void quota_ledger_use(struct quota *quota, struct quota_ledger *ledger, int index);
struct quota_owner quota_ledger_owner(const struct quota_ledger *ledger, int index);

// --- records (quota_record.c) --------------------------------------------------------------------

// A bucket whose LOCK_QUOTA the caller holds.
struct quota_bucket {
    struct volume *volume;
    uint32_t slot;
    struct slot_tree root;
};

int quota_bucket_load(struct quota_bucket *bucket, struct volume *volume, uint32_t slot);
void quota_bucket_unload(struct quota_bucket *bucket);
// The owner's record. -ENOENT: `record` is that of one who has nothing. -ERROR_CORRUPT_TREE.
int quota_record_get(struct quota_bucket *bucket, struct quota_owner owner,
                     struct format_quota *record);
// The first of the kind with at least this number; -ENOENT at the end.
int quota_record_next(struct quota_bucket *bucket, enum quota_kind kind, uint32_t id,
                      struct format_quota *record);
// As quota_record_get, without the bucket's lock: from the LUN, so it may be out of date. Waits.
int quota_record_read_unlocked(struct volume *volume, struct quota_owner owner,
                               struct format_quota *record);
// Writes it, new or not.
int quota_record_put(struct quota_bucket *bucket, struct transaction *t,
                     const struct format_quota *record);
// A transaction that changes a record, and perhaps an entry of a ledger, both held EXCLUSIVE.
struct quota_change {
    struct quota_bucket *bucket;
    const struct format_quota *record;
    struct quota_ledger *ledger; // NULL: none
    int index;
    struct format_quota_entry entry;
    bool uses_margin; // must not fail for want of space
};
int quota_change_run(struct quota_change *change);

// --- limits (quota_limits.c) ---------------------------------------------------------------------

// What is asked for on top of what an entry has: decides, and if it is granted puts it into record
// and entry. Pure.
struct quota_request {
    uint64_t blocks, inodes;
    uint32_t slot_count;
    uint64_t now_s;
    bool must_not_pass_soft; // refuses what would begin a grace period
};
bool quota_grant(struct format_quota *record, struct format_quota_entry *entry,
                 const struct quota_request *request);
// Gives an empty entry a share of blocks that nothing has asked for yet. False near a limit, and
// beyond a soft one.
bool quota_grant_ahead(struct format_quota *record, struct format_quota_entry *entry,
                       uint32_t slot_count);
// Takes the entry back into the record; false if the record cannot have lent that much.
bool quota_settle_into(struct format_quota *record, const struct format_quota_entry *entry,
                       uint32_t slot, uint64_t now_s);
// Keeps since when soft limits are exceeded.
void quota_note_soft(struct format_quota *record, uint64_t now_s);

// An owner's bucket, held and loaded.
struct quota_held_bucket {
    struct cluster_lock *lock;
    enum lock_mode mode;
    struct quota_bucket bucket;
};
int quota_bucket_hold(struct quota *quota, struct quota_owner owner, enum lock_mode mode,
                      struct quota_held_bucket *held);
void quota_bucket_let_go(struct quota_held_bucket *held);

// --- taking and settling (quota.c) ---------------------------------------------------------------

uint64_t quota_now_s(const struct quota *quota);
struct cluster_lock *quota_lock(struct volume *volume, struct lock_name name, enum lock_mode mode,
                                int *result);
void quota_unlock(struct cluster_lock *lock, enum lock_mode mode);
// Settles one owner's entry in the ledger of `slot`; the caller holds the owner's bucket EXCLUSIVE.
// 0 also if there is none. Waits.
int quota_settle_entry(struct quota *quota, struct quota_bucket *bucket, uint32_t slot,
                       struct quota_owner owner);
// The same, bucket and all.
int quota_settle_owner(struct quota *quota, uint32_t slot, struct quota_owner owner);
// All entries that others and this node have of the record's owner.
int quota_settle_holders(struct quota *quota, struct quota_bucket *bucket,
                         struct format_quota *record);
// Settles this node's entry and takes a new share, in one transaction. It takes nothing from other
// nodes. 0; -EDQUOT: a limit is near, or the ledger is full, and nothing has changed. Waits.
int quota_renew(struct quota *quota, struct quota_owner owner);
// Looks at the feature bits, if it has to.
int quota_look(struct quota *quota);

// --- in the background (quota_idle.c, quota_writer.c) --------------------------------------------

void quota_idle_later(struct quota *quota);
// Writers may lack a share.
void quota_renew_soon(struct quota *quota);
// After a charge to this node's entry.
void quota_note_spent(struct quota *quota, const struct format_quota_entry *entry);
// NULL if it has no file open for writing here.
struct quota_writing_owner *quota_writing_owner_find(const struct quota *quota,
                                                     struct quota_owner owner);

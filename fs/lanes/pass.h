// SPDX-License-Identifier: Apache-2.0
// The right to do data I/O of one file without the core (I5). A lane that wants to read or write:
//
//   lane                                        core (to revoke)
//   pass_enter: count += 1, then test the flag  pass_revoke: clear the flag, then wait for count 0
//     flag set:   translate, do the I/O           (one atomic word holds both: whoever comes
//     flag clear: count -= 1, go to the core       second sees the first; rule 2)
//   pass_leave when the completion was reaped
//
// Behind the flag stands an immutable map of the file's written extents and its size. Additive
// changes publish a new map without draining; every change that removes, shares or moves an extent,
// or shrinks the size, revokes and drains first, whoever asked, or closes its range (rule 3).
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

struct first_writes;
struct pass_pool;
struct scheduler;

struct pass_extent {
    uint64_t file_block;
    uint64_t volume_block;
    uint64_t block_count : 62;
    uint64_t is_read_only : 1; // others may own its blocks, too: writes are the core's
    uint64_t is_pending : 1;   // a copy that only the core's flush makes durable (rule 69)
};

// Written extents only, in file order; what is not in it is the core's: holes, what is unwritten or
// inline, and of a file with very many extents those that nobody has asked for lately. An extent
// may leave the map at any time, also between two calls of a lane that has entered.
struct pass_map;

// Keeps a copy of some of the map outside this process (fs/lanes/pass_routes.h). The core calls it
// while it holds the pass. No function waits for I/O.
struct pass_holder {
    // The map has changed in this range of bytes: no new I/O may use the copy there.
    void (*forget)(struct pass_holder *holder, uint64_t offset, uint64_t length);
    // The file's inode is changing: what was a hole may not be one any more.
    void (*forget_holes)(struct pass_holder *holder);
    // As first_writes_withdraw and first_writes_withdraw_all, for the offers that it was given.
    bool (*withdraw)(struct pass_holder *holder, uint64_t offset, uint64_t length);
    void (*withdraw_all)(struct pass_holder *holder);
    // No new I/O may use any of it. pass_let_go follows when the last has ended.
    void (*recall)(struct pass_holder *holder);
    // pass_end_barrier or pass_let_go follows when the I/O that is now in flight has ended.
    void (*barrier)(struct pass_holder *holder);
};

struct pass {
    _Atomic uint64_t word;          // PASS_* flags, count in the low 32 bits
    _Atomic(struct pass_map *) map; // NULL: nothing may be done
    _Atomic uint64_t modified_ns;   // wall clock of the last write; 0: none since folded in
    _Atomic uint64_t accessed_ns;   // of the last read
    _Atomic uint64_t read_tag;      // of its blocks in the read cache; 0: they are not cached
    // Lanes were let into something that the LUN does not say yet: it would be gone with this
    // process, and what they wrote there with it. See operation_settle_file.
    atomic_bool is_unsettled;
    _Atomic(struct first_writes *) first_writes; // NULL, or the owner's until pass_deinit
    void (*drained)(struct pass *pass);          // any thread: count fell to 0 while a revoke waits
    void *context;
    _Atomic(struct pass_holder *) holder; // valid while the word says that it holds
    struct pass_map *retired;             // replaced maps, freed once nobody can look at them
    size_t retired_count, retired_bytes;
    bool is_resting;                   // the core's, see pass_rest
    unsigned core_count;               // how much of the count is the core's own
    unsigned wait_count;               // the core's, see pass_begin_wait
    bool had_writers;                  // the core's, see pass_may_have_writers
    bool is_partial;                   // the core's: the map may lack written extents
    bool has_holes;                    // the core's: the holder may know of some
    uint64_t closed_first, closed_end; // see pass_close_range
    // NULL: the map has no limit, and is freed at once. Set before the first pass_publish.
    struct pass_pool *pool;
    TAILQ_ENTRY(pass) pool_link;
    uint64_t eviction_block; // goes round the file
};

enum {
    PASS_READ = 1,
    PASS_WRITE = 2,
    PASS_FILL = 4, // reads of pages that the kernel keeps: it was lent them (fs/data/page_loans.h)
    PASS_ALL = 7,
};

// --- any thread ------------------------------------------------------------------------------

// Whether I/O of `kind` may go on; if true the caller is counted until pass_leave.
bool pass_enter(struct pass *pass, unsigned kind);
void pass_leave(struct pass *pass);

// The pass lives until every pass_leave has returned: whoever ends it has answered, or waited for,
// all requests that use it.

// Between enter and leave: the volume byte offset of file offset `offset` and in `*run` how many
// bytes from there are contiguous, written and inside the size (to read, the run may end at the
// size). False: the core must do it.
bool pass_translate(struct pass *pass, bool to_write, uint64_t offset, uint64_t *volume_offset,
                    uint64_t *run);
// The file's size as the pass knows it; a read at or behind it answers 0 bytes.
uint64_t pass_size(struct pass *pass);
// Between enter and leave: the first extent that ends after `offset`. False: there is none.
bool pass_find_from(struct pass *pass, uint64_t offset, struct pass_extent *extent);

// Between enter and leave, and before the holder reads the map. False: not all of `kinds` are
// allowed. On true the pass is not idle until pass_let_go. The core's thread admits one holder at
// most, and only that thread may free it (rule 64).
bool pass_hold(struct pass *pass, struct pass_holder *holder, unsigned kinds);
void pass_let_go(struct pass *pass);
void pass_end_barrier(struct pass *pass);

// --- core ------------------------------------------------------------------------------------

void pass_init(struct pass *pass, void (*drained)(struct pass *pass), void *context);
// No I/O may be in flight.
void pass_deinit(struct pass *pass);
// Replaces the map (copied in) and sets the allowed kinds. Never with kinds that the held cluster
// lock does not cover. Does nothing while somebody waits.
void pass_publish(struct pass *pass, unsigned kinds, uint64_t size,
                  const struct pass_extent *extents, size_t count);
// Adds an extent that overlaps none of the map, and sets the size, which does not shrink; the kinds
// stay. Costs little however many extents there are: maps share what they have in common. Does
// nothing if none is published.
void pass_extend(struct pass *pass, uint64_t size, const struct pass_extent *added);
// Puts an extent in the place of all that the map had there. A lane that is under way may still be
// reading what was there before, until the pass has been idle.
void pass_replace(struct pass *pass, const struct pass_extent *extent);
// Moves *file_block on to the first one before `end` that the map lacks; false: it has them all.
bool pass_lacks(const struct pass *pass, uint64_t *file_block, uint64_t end);
// Puts extents that the file has had all the time, in file order, where the map may lack some of
// them: from the first one's begin to the last one's end nothing else is written.
void pass_fill(struct pass *pass, const struct pass_extent *extents, size_t count);
// As pass_extend without an extent.
void pass_grow(struct pass *pass, uint64_t size);
// Takes the blocks [first, end) out of the map and the holder's copy, and keeps them out until
// pass_open_range. I/O that is in flight may still use them. One range is closed at a time.
void pass_close_range(struct pass *pass, uint64_t first, uint64_t end);
void pass_open_range(struct pass *pass);
// Keeps the lanes out for a while: no kinds are allowed, but the map stays good (and can be
// extended) until pass_resume; the caller waits for pass_is_idle as after a revoke. The pass also
// comes to rest by itself when lanes are so busy that too many replaced maps had to be kept.
void pass_rest(struct pass *pass);
// If the pass rests: true, and `kinds` are allowed again, unless maps still have to be kept or
// somebody waits.
bool pass_resume(struct pass *pass, unsigned kinds);
// Whether the map is good: kinds are allowed, or the pass rests.
bool pass_is_published(const struct pass *pass);
// Clears `kinds`. The caller then waits until pass_is_idle (it is told through `drained`).
void pass_revoke(struct pass *pass, unsigned kinds);
bool pass_is_idle(const struct pass *pass);
// Around each wait for pass_is_idle, after the revoke or rest. Several may wait at once. Until the
// last of them has ended nothing is allowed again, so the count falls to 0 and `drained` is called
// (tests/model/pass.pml).
void pass_begin_wait(struct pass *pass);
void pass_end_wait(struct pass *pass);
// In the place of pass_begin_wait, for a wait until pass_has_barrier is false: the holder keeps its
// copy and goes on, and only its I/O that is now in flight is waited for.
void pass_begin_barrier(struct pass *pass);
bool pass_has_barrier(const struct pass *pass);
// Whether a lane may be writing: writes have been allowed since the last wait ended. The kinds do
// not tell, because they are cleared when a wait begins.
bool pass_may_have_writers(const struct pass *pass);
// Whether a lane is counted. Unlike a lane, the core stays counted while it waits at the gate.
bool pass_has_lanes(const struct pass *pass);
// Clears `kinds`, for who does not wait.
void pass_withdraw(struct pass *pass, unsigned kinds);
// The kinds now allowed.
unsigned pass_kinds(const struct pass *pass);
bool pass_is_held(const struct pass *pass);
// Before each change of the inode takes effect.
void pass_forget_holes(struct pass *pass);
// Takes offers from the holder, after first_writes_withdraw or first_writes_withdraw_all.
bool pass_withdraw_offers(struct pass *pass, uint64_t first_block, uint64_t end_block);
void pass_withdraw_all_offers(struct pass *pass);
// Asks the holder, if there is one, to let go. It may hold the pass again while kinds are allowed.
void pass_recall(struct pass *pass);

// SPDX-License-Identifier: Apache-2.0
// First writes that I/O threads do without the metadata thread (rule 68). The metadata thread
// offers unwritten blocks that the file durably owns. Each block is given to one write only:
//
//   offered ──begin──► in flight ──end: write-intent record──► done ──collect──► written ranges
//      └─ withdrawn        └─ failed or cancelled: the metadata thread repeats the write
//
// A block that is done is not in the pass's map, so reads and further writes of it go to the
// metadata thread, which collects before it looks. One mutex guards all of this and the file's
// table of records; it is never held during I/O.
//
// Offers without checksums can be shared with the kernel (rule 98), whose writes are done when they
// have a note in the ring. A block may then be written twice, which does no harm.
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

struct first_writes;
struct offer_window;
struct pass;
struct pass_extent;
struct receipt;
struct receipt_ring;
struct receipts;

// How many records there were at some moment.
struct receipt_counts {
    uint32_t in_table;
    uint64_t in_ring; // ever added
};

// Belongs to the I/O thread, and stays in place from begin to end.
struct first_write {
    LIST_ENTRY(first_write) link;
    uint64_t file_block, volume_block, block_count;
    bool is_cancelled;
    bool needs_checksum;
};

// --- I/O threads, counted in the pass for PASS_WRITE
// ----------------------------------------------

// True: the bytes are whole offered blocks, contiguous from `write->volume_block` on, and now this
// write's. first_write_end or first_write_abandon must follow before the pass is left.
bool first_write_begin(struct pass *pass, uint64_t offset, uint64_t length,
                       struct first_write *write);
// The LUN has the data, with this crc32c if the write `needs_checksum`. True: the write may be
// acknowledged. False: the metadata thread must repeat it.
bool first_write_end(struct pass *pass, struct first_write *write, uint32_t checksum);
void first_write_abandon(struct pass *pass, struct first_write *write);

// Copies the offers of the window at `offset` and of those that follow it, up to `*count` windows,
// for the kernel. Returns the ring for its notes; NULL: it gets none.
struct receipt_ring *first_writes_share(struct pass *pass, uint64_t offset,
                                        struct offer_window *windows, unsigned *count);

// --- the metadata thread -------------------------------------------------------------------------

struct first_writes *first_writes_new(void);
// Nothing is in flight. NULL is ignored.
void first_writes_free(struct first_writes *writes);

// The kernel has no offers. The notes that `ring` has already are never collected, but they are
// dropped with the others. NULL: there is no ring from now on.
void first_writes_set_ring(struct first_writes *writes, struct receipt_ring *ring);

// Offers `unwritten`, except for blocks that are in flight or done. Records go to `receipts`, which
// stays valid until first_writes_withdraw_all.
void first_writes_offer(struct first_writes *writes, struct receipts *receipts,
                        const struct pass_extent *unwritten, bool needs_checksums);
// No write begins in [first_block, end_block) until that is offered again. Returns whether one is
// still in flight there.
bool first_writes_withdraw(struct first_writes *writes, uint64_t first_block, uint64_t end_block);
// Withdraws all offers and cancels the writes in flight: no record is added after it.
void first_writes_withdraw_all(struct first_writes *writes);
bool first_writes_has_offers(const struct first_writes *writes);
// As the last offer said.
bool first_writes_need_checksums(const struct first_writes *writes);

bool first_writes_has_done(const struct first_writes *writes);
// Calls `add` for each write that is done, and forgets it. Returns how many records there were
// at that moment. `receipts` may be NULL. `add` does not wait.
struct receipt_counts
first_writes_collect(struct first_writes *writes, const struct receipts *receipts,
                     void (*add)(void *context, uint64_t file_block, uint64_t block_count),
                     void *context);

// The functions of fs/lanes/receipt_table.h, under the mutex.
bool first_writes_add_receipt(struct first_writes *writes, struct receipts *receipts,
                              const struct receipt *receipt);
bool first_writes_are_due(struct first_writes *writes, const struct receipts *receipts);
void first_writes_drop_receipts(struct first_writes *writes, struct receipts *receipts,
                                struct receipt_counts counts);

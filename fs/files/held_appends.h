// SPDX-License-Identifier: Apache-2.0
// Appends that are acknowledged from memory, and reach the LUN a MiB at a time (rule 152).
//
//   append ─► blocks allocated and committed ─► bytes in a buffer ─► answer
//                                                 │ a MiB is complete, another write, or a flush
//                                                 ▼
//                                   on the LUN ─► write-intent records ─► out of the buffer
//
// The buffers outlive the worker. If the file has write-intent records (fs/files/receipts.h), the
// next worker stores what the last one held.
//
// Held blocks lie behind the size in the inode and are unwritten in the map, so I/O threads leave
// them to the metadata thread. A flush stores them first, and so does any other write. Hence they
// exist only while this node has LOCK_INODE exclusively, and no record is added beside them.
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct inode;
struct open_inode;

enum {
    HELD_PIECE_BYTES = 1 << 20, // of one store, and the longest append
    HELD_BUFFER_BYTES = 2 * HELD_PIECE_BYTES,
};

// In the host's byte order. The byte at offset N of the file is `bytes[N % HELD_BUFFER_BYTES]`.
struct held_buffer {
    _Atomic uint64_t inode; // 0: the buffer is free
    uint64_t generation;
    _Atomic uint64_t begin, end; // offsets in the file; `begin` is that of a block
    uint64_t modified_ns;
    _Alignas(4096) uint8_t bytes[HELD_BUFFER_BYTES];
};

// The buffers of a volume.
struct held_pool {
    struct held_buffer *buffers;
    unsigned count;
    unsigned usable_count;    // the first ones; the others are only searched for earlier appends
    uint64_t paused_until_ns; // boot clock: a store has failed, so writers get their own errors
};

// For the rest LOCK_INODE is held, EXCLUSIVE for a change, and the inode is loaded.

// Whether an append at `offset` continues the held bytes.
bool held_appends_continue_at(const struct open_inode *open, uint64_t offset);
// Whether a file that holds nothing would get a buffer now.
bool held_appends_can_begin(const struct open_inode *open);
// Holds the bytes, and the file grows to their end. They continue the held ones after
// held_appends_make_room, or begin in a block behind the size. Their blocks are unwritten and the
// file's own, durably if it has records; then the intent flag is durable, too. False: there is no
// buffer, and nothing has changed. Does not wait.
bool held_appends_add(struct open_inode *open, uint64_t offset, const void *data, size_t length,
                      uint64_t modified_ns);
// Copies what is held of [offset, offset + length) to its place in `buffer`.
void held_appends_overlay(const struct open_inode *open, uint64_t offset, void *buffer,
                          size_t length);

// Stores a piece that is complete, or everything. 0, or an error with the rest still held. Waits.
int held_appends_make_room(struct open_inode *open, struct inode *inode);
int held_appends_store(struct open_inode *open, struct inode *inode);
// Gives the held bytes up, so that they read as zeros.
void held_appends_discard(struct open_inode *open);

// Stores what an earlier worker held for the file, with records. 0; -ESTALE if another node has
// changed the file; an error of the volume. Waits.
int held_appends_restore(struct open_inode *open, struct inode *inode);
// Frees the buffers of earlier workers, once all their files have been restored or lost.
static inline void held_pool_forget_earlier(struct held_pool *pool)
{
    for (unsigned i = 0; i < pool->count; i++)
        pool->buffers[i].inode = 0;
}

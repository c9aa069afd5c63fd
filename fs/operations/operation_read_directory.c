// SPDX-License-Identifier: Apache-2.0
// Listing a directory: entries are copied in batches under its lock, and handed out without it.
#include <errno.h>
#include <stdlib.h>

#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/files/look_ahead.h"
#include "fs/locks/cluster_lock.h"
#include "fs/operations/operation_private.h"
#include "fs/volume/volume.h"

enum { BATCH_BYTES = 16 * LOOK_ENTRY_BYTES_MAX };

struct listing {
    struct volume *volume;
    uint64_t directory;
    uint64_t cursor; // of the last entry handed out
    bool (*emit)(void *context, const struct directory_entry *entry);
    void *context;
};

struct numbers {
    uint64_t inodes[LOOK_AHEAD_MAX];
    size_t count;
    uint64_t cursor; // of the last one
};

static bool collect_number(void *context, const struct directory_item *item)
{
    struct numbers *numbers = context;
    if (numbers->count == LOOK_AHEAD_MAX)
        return false;
    numbers->cursor = item->cursor;
    if (item->cursor > DIRECTORY_CURSOR_DOTDOT)
        numbers->inodes[numbers->count++] = item->inode;
    return true;
}

// What goes wrong here is found again by whoever it concerns.
void operation_look_ahead(struct volume *volume, enum look_ahead_use use, uint64_t number)
{
    struct inode directory;
    LOCK_SET(set);
    struct look_ahead_listing *listing = look_ahead_take_due(volume, use, number);
    if (listing == NULL)
        return;
    CLEANUP_FREE struct numbers *numbers = memory_new(sizeof(*numbers));
    numbers->cursor = listing->series[use].cursor;
    set.flags = LOCK_FOR_LOOK;
    if (glimpse_is_due(volume->glimpses, number) ||
        operation_acquire_directory(&directory, &set, volume, number, LOCK_SHARED) != 0)
        return;
    directory_iterate(&directory, numbers->cursor, collect_number, numbers);
    live_inode_release(&directory, &set);
    if (listing->directory == number)
        listing->series[use].cursor = numbers->cursor;
    look_ahead(volume, use, numbers->inodes, numbers->count);
}

// Whether it was taken.
static bool hand_out(struct listing *listing, const struct directory_item *item)
{
    struct directory_entry entry = {
        .inode = item->inode,
        .generation = item->generation,
        .type = item->type,
        .cursor = item->cursor,
        .name = item->name,
    };
    if (!listing->emit(listing->context, &entry))
        return false;
    listing->cursor = item->cursor;
    return true;
}

static int list(struct listing *listing, uint8_t batch[static BATCH_BYTES])
{
    struct directory_item item;
    for (;;) {
        const struct glimpse_question question = {
            .kind = LOOK_ENTRIES, .inode = listing->directory, .argument = listing->cursor};
        ssize_t length = look_at(listing->volume, &question, batch, BATCH_BYTES);
        if (length <= 0)
            return length == -ESTALE ? -ENOENT : (int)length;
        for (size_t at = 0, taken; at < (size_t)length; at += taken) {
            taken = look_entry_decode(batch + at, (size_t)length - at, &item);
            if (taken == 0)
                return -EPROTO;
            if (!hand_out(listing, &item))
                return 0;
        }
    }
}

int operation_read_directory(struct volume *volume, uint64_t number, uint64_t cursor,
                             enum directory_listing kind,
                             bool (*emit)(void *context, const struct directory_entry *entry),
                             void *context)
{
    struct listing listing = {volume, number, cursor, emit, context};
    CLEANUP_FREE uint8_t *batch = memory_resize(NULL, BATCH_BYTES, 1);
    if (kind == LIST_NAMES_AHEAD)
        look_ahead_note_listing(volume, number, cursor);
    return list(&listing, batch);
}

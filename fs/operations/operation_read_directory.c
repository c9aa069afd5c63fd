// SPDX-License-Identifier: Apache-2.0
// Listing a directory: entries are copied in batches under its lock, and handed out without it.
#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "fs/files/look_ahead.h"
#include "fs/locks/cluster_lock.h"
#include "fs/operations/operation_private.h"
#include "fs/volume/volume.h"

enum { BATCH_ENTRIES = 64 };

struct batch {
    struct directory_item items[BATCH_ENTRIES];
    size_t count;
};

struct listing {
    struct volume *volume;
    uint64_t directory;
    uint64_t cursor; // of the last entry handed out
    bool (*emit)(void *context, const struct directory_entry *entry);
    void *context;
};

static bool collect(void *context, const struct directory_item *item)
{
    struct batch *batch = context;
    if (batch->count == BATCH_ENTRIES)
        return false;
    batch->items[batch->count++] = *item;
    return true;
}

static int fill_batch(const struct listing *listing, struct batch *batch)
{
    struct inode directory;
    LOCK_SET(set);
    batch->count = 0;
    int result = operation_acquire_directory(&directory, &set, listing->volume, listing->directory,
                                             LOCK_SHARED);
    if (result != 0)
        return result;
    result = directory_iterate(&directory, listing->cursor, collect, batch);
    live_inode_release(&directory, &set);
    return result == -ENOENT ? 0 : result;
}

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
    if (operation_acquire_directory(&directory, &set, volume, number, LOCK_SHARED) != 0)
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

static int list(struct listing *listing, struct batch *batch)
{
    int result = fill_batch(listing, batch);
    while (result == 0 && batch->count > 0) {
        for (size_t i = 0; i < batch->count; i++) {
            if (!hand_out(listing, &batch->items[i]))
                return 0;
        }
        result = fill_batch(listing, batch);
    }
    return result;
}

int operation_read_directory(struct volume *volume, uint64_t number, uint64_t cursor,
                             enum directory_listing kind,
                             bool (*emit)(void *context, const struct directory_entry *entry),
                             void *context)
{
    struct listing listing = {volume, number, cursor, emit, context};
    struct batch *batch = malloc(sizeof(*batch));
    CHECK(batch != NULL);
    if (kind == LIST_NAMES_AHEAD)
        look_ahead_note_listing(volume, number, cursor);
    int result = list(&listing, batch);
    free(batch);
    return result;
}

// SPDX-License-Identifier: Apache-2.0
#include "fs/events/event_archive.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/siphash.h"

struct class_usage {
    uint32_t class;
    uint32_t bytes;
};

struct usage {
    struct class_usage classes[EVENT_CLASSES_MAX];
    uint32_t class_count;
    uint32_t bytes;
};

// Part of the format: all releases must compute the same.
static uint64_t weight(uint32_t index, uint32_t slot)
{
    static const uint8_t key[16];
    const le32_t words[] = {le32_make(index), le32_make(slot)};
    return siphash24(key, words, sizeof(words));
}

bool event_archive_is_owner(uint32_t index, uint32_t slot, uint64_t member_slots)
{
    uint64_t own = weight(index, slot);
    for (uint32_t other = 0; other < FORMAT_SLOT_COUNT_MAX; other++) {
        if ((member_slots >> other & 1) != 0 && weight(index, other) > own)
            return false;
    }
    return true;
}

static struct event_cursor open_block(const struct event_archive *archive, uint32_t index)
{
    return event_block_open(archive->blocks + (size_t)index * BLOCK_BYTES, archive->volume_seed);
}

static void add_usage(struct usage *usage, uint32_t class, uint32_t bytes)
{
    uint32_t i = 0;
    while (i < usage->class_count && usage->classes[i].class != class)
        i++;
    usage->bytes += bytes;
    if (i == EVENT_CLASSES_MAX)
        return;
    if (i == usage->class_count)
        usage->classes[usage->class_count++] = (struct class_usage){class, 0};
    usage->classes[i].bytes += bytes;
}

// False if the block is empty.
static bool add_block_usage(struct usage *usage, struct event_cursor cursor)
{
    struct event_record record;
    uint32_t before = usage->bytes;
    for (size_t length; (length = event_block_next(&cursor, &record)) > 0;)
        add_usage(usage, event_record_class(&record), (uint32_t)length);
    return usage->bytes > before;
}

static int compare_largest_first(const void *first, const void *second)
{
    const struct class_usage *a = first, *b = second;
    return (a->bytes < b->bytes) - (a->bytes > b->bytes);
}

// The largest classes that together have half of the bytes. Some block then has half of its bytes
// in them as well. No class, which means all, if there are too many classes to tell.
static void pick_classes(struct usage *usage, struct event_eviction *eviction)
{
    uint32_t bytes = 0;
    qsort(usage->classes, usage->class_count, sizeof(usage->classes[0]), compare_largest_first);
    for (uint32_t i = 0; i < usage->class_count && 2 * bytes < usage->bytes; i++) {
        eviction->classes[eviction->class_count++] = usage->classes[i].class;
        bytes += usage->classes[i].bytes;
    }
    if (2 * bytes < usage->bytes)
        eviction->class_count = 0;
}

bool event_eviction_drops(const struct event_eviction *eviction, const struct event_record *record)
{
    uint32_t class = event_record_class(record);
    for (uint32_t i = 0; i < eviction->class_count; i++) {
        if (eviction->classes[i] == class)
            return true;
    }
    return eviction->class_count == 0;
}

// True if at least half of the block would be dropped; *newest is the order of the last of that.
static bool is_candidate(struct event_cursor cursor, const struct event_eviction *eviction,
                         uint64_t *newest)
{
    struct event_record record;
    size_t dropped = 0, kept = 0;
    *newest = 0;
    for (size_t length; (length = event_block_next(&cursor, &record)) > 0;) {
        bool drops = event_eviction_drops(eviction, &record);
        *(drops ? &dropped : &kept) += length;
        if (drops && record.order > *newest)
            *newest = record.order;
    }
    return dropped >= kept;
}

bool event_archive_choose(const struct event_archive *archive, uint32_t slot, uint64_t member_slots,
                          struct event_eviction *eviction)
{
    struct usage usage = {.class_count = 0};
    bool is_own[EVENT_ARCHIVE_BLOCKS_MAX], is_found = false;
    uint64_t oldest = 0;
    CHECK(archive->block_count <= EVENT_ARCHIVE_BLOCKS_MAX);
    eviction->class_count = 0;
    for (uint32_t i = 0; i < archive->block_count; i++) {
        is_own[i] = event_archive_is_owner(i, slot, member_slots);
        if (is_own[i] && !add_block_usage(&usage, open_block(archive, i))) {
            eviction->index = i;
            return true;
        }
    }
    pick_classes(&usage, eviction);
    for (uint32_t i = 0; i < archive->block_count; i++) {
        uint64_t newest;
        if (!is_own[i] || !is_candidate(open_block(archive, i), eviction, &newest) ||
            (is_found && newest >= oldest))
            continue;
        is_found = true;
        oldest = newest;
        eviction->index = i;
    }
    return is_found;
}

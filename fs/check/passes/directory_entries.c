// SPDX-License-Identifier: Apache-2.0
#include "fs/check/passes/directory_entries.h"

#include <dirent.h>
#include <string.h>

#include "base/text.h"
#include "fs/check/check.h"
#include "fs/check/passes/inode_items.h"
#include "fs/format/format_text.h"

typedef unsigned long long ull;

enum { COLLISION_MAX = 255 };

static void report_to(struct problems *problems, const struct inode_items *items,
                      enum problem problem, uint64_t block, const struct format_dirent *entry,
                      const char *reason)
{
    TEXT(name, 4 * FORMAT_NAME_BYTES_MAX + 8);
    format_name_to_text(entry->name, entry->name_length, &name);
    problem_report(problems, problem, block, "directory %llu, entry %s: %s", (ull)items->number,
                   name.bytes, reason);
}

static void report(const struct inode_items *items, enum problem problem, uint64_t block,
                   const struct format_dirent *entry, const char *reason)
{
    report_to(&items->check->problems, items, problem, block, entry, reason);
}

// --- the name --------------------------------------------------------------------------------

static bool place_is_right(const struct inode_items *items, const struct format_item *item,
                           const struct format_dirent *entry)
{
    uint64_t hash =
        format_name_hash(items->check->geometry.hash_key, entry->name, entry->name_length);
    return item->key.major == hash && item->key.minor <= COLLISION_MAX;
}

// Names of one hash follow each other, so only they need be compared.
static bool name_is_new(struct inode_items *items, const struct format_item *item,
                        const struct format_dirent *entry)
{
    if (item->key.major != items->entry_major) {
        items->entry_major = item->key.major;
        items->name_count = 0;
    }
    for (uint32_t i = 0; i < items->name_count; i++) {
        if (items->names[i].length == entry->name_length &&
            memcmp(items->names[i].bytes, entry->name, entry->name_length) == 0)
            return false;
    }
    if (items->name_count < SAME_HASH_NAMES_MAX) {
        items->names[items->name_count].length = entry->name_length;
        memcpy(items->names[items->name_count].bytes, entry->name, entry->name_length);
        items->name_count++;
    }
    return true;
}

// --- the target ------------------------------------------------------------------------------

// Not looked at yet and not met before: the entry's word is taken, and checked when it is read.
static bool is_new(const struct inode_record *record)
{
    return record->links_found == 0 && !(record->seen & (INODE_SEEN_VALID | INODE_SEEN_LISTED));
}

void directory_promise_compare(struct problems *problems, const struct directory_promise *promise,
                               uint64_t inode, uint8_t type, uint64_t generation)
{
    if (promise->type != type)
        problem_report(problems, PROBLEM_DIRENT_TYPE, promise->block,
                       "the type of inode %llu differs from its entry in directory %llu",
                       (ull)inode, (ull)promise->directory);
    if (promise->generation != generation)
        problem_report(problems, PROBLEM_DIRENT_GENERATION, promise->block,
                       "inode %llu has generation %llu, but its entry in directory %llu has %llu",
                       (ull)inode, (ull)generation, (ull)promise->directory,
                       (ull)promise->generation);
}

// The first entry that names it decides what is expected of it.
static void take_link(struct inode_items *items, uint64_t hash, const struct format_dirent *entry)
{
    struct inode_record *record = inode_table_find(&items->check->inodes, entry->inode);
    if (record->links_found++ == 0) {
        record->linked_from = items->number;
        record->linked_hash = hash;
    }
    record->seen |= INODE_SEEN_LINKED;
    if (entry->type == DT_DIR)
        inode_table_find(&items->check->inodes, items->number)->subdirectories_found++;
}

static void take_target(struct inode_items *items, uint64_t block,
                        const struct format_dirent *entry)
{
    struct check *check = items->check;
    struct inode_record *record = inode_table_add(&check->inodes, entry->inode);
    if (is_new(record)) {
        record->generation = entry->generation;
        record->type = entry->type;
    } else {
        struct directory_promise promise = {
            .type = entry->type,
            .generation = entry->generation,
            .block = block,
            .directory = items->number,
        };
        directory_promise_compare(check_contradictions(check), &promise, entry->inode, record->type,
                                  record->generation);
    }
    if (entry->type == DT_DIR && (record->links_found > 0 || record->seen & INODE_SEEN_ROOT))
        report_to(check_contradictions(check), items, PROBLEM_DIRECTORY_DOUBLE, block, entry,
                  "the directory is already linked elsewhere");
}

void directory_entries_take(struct inode_items *items, uint64_t block,
                            const struct format_item *item)
{
    struct format_dirent entry;
    const char *reason = NULL;
    items->entry_count++;
    if (format_dirent_decode(item, &entry, &reason) < 0) {
        problem_report(&items->check->problems, PROBLEM_DIRENT, block, "directory %llu: %s",
                       (ull)items->number, reason);
        return;
    }
    if (!place_is_right(items, item, &entry))
        report(items, PROBLEM_DIRENT_HASH, block, &entry,
               "the key does not match the hash of the name");
    if (!name_is_new(items, item, &entry))
        report(items, PROBLEM_DIRENT_DOUBLE, block, &entry, "an earlier entry has the same name");
    if (!geometry_is_data_range(&items->check->geometry, entry.inode, 1)) {
        report(items, PROBLEM_DIRENT_TARGET, block, &entry, "the inode number is out of range");
        return;
    }
    take_target(items, block, &entry);
    take_link(items, item->key.major, &entry);
}

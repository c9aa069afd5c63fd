// SPDX-License-Identifier: Apache-2.0
#include "fs/structures/orphans.h"

#include <errno.h>
#include <stddef.h>

#include "base/error.h"
#include "fs/cache/cache.h"
#include "fs/format/format_decode.h"
#include "fs/locks/lock_types.h"
#include "fs/volume/volume.h"

int orphan_list_load(struct orphan_list *list, struct volume *volume, uint32_t slot)
{
    const struct cache_identity where = {
        .address = geometry_slot_state_block(&volume->geometry, slot),
        .owner = slot,
        .type = BLOCK_TYPE_SLOT_STATE,
        .lock = lock_name_orphans(slot),
    };
    list->volume = volume;
    list->slot = slot;
    return slot_tree_load(&list->root, volume, &where,
                          offsetof(struct slot_state_disk, orphan_root),
                          sizeof(((struct slot_state_disk *)0)->orphan_root));
}

void orphan_list_unload(struct orphan_list *list)
{
    slot_tree_unload(&list->root);
}

static int report(const struct orphan_list *list, uint64_t inode, const char *reason)
{
    return cache_report_damage(list->volume->cache, -ERROR_CORRUPT_ORPHANS,
                               "orphan list of slot %u, inode %llu: %s", list->slot,
                               (unsigned long long)inode, reason);
}

static struct tree_key key_of(uint64_t inode)
{
    return TREE_KEY(ITEM_ORPHAN, inode, 0);
}

int orphan_list_insert(struct orphan_list *list, struct journal_handle *handle, uint64_t inode,
                       uint64_t generation)
{
    struct orphan_disk disk = {le64_make(generation)};
    return tree_insert(&list->root.tree, handle, key_of(inode), &disk, sizeof(disk));
}

int orphan_list_remove(struct orphan_list *list, struct journal_handle *handle, uint64_t inode)
{
    int result = tree_delete(&list->root.tree, handle, key_of(inode));
    return result == -ENOENT ? report(list, inode, "the inode is not on the list") : result;
}

static int decode(const struct orphan_list *list, const struct tree_cursor *cursor,
                  uint64_t *generation)
{
    struct format_item item = {
        .key = {cursor->key.kind, cursor->key.minor, cursor->key.major},
        .value = cursor->value,
        .length = (uint16_t)cursor->length,
    };
    const char *reason = "unexpected item type";
    if (item.key.kind == ITEM_ORPHAN && format_orphan_decode(&item, generation, &reason) == 0)
        return 0;
    return report(list, item.key.major, reason);
}

int orphan_list_next(struct orphan_list *list, uint64_t after, uint64_t *inode,
                     uint64_t *generation)
{
    if (after == UINT64_MAX)
        return -ENOENT;
    TREE_CURSOR(cursor, &list->root.tree);
    int result = tree_cursor_seek(&cursor, key_of(after + 1), TREE_CEILING);
    if (result == 0)
        result = decode(list, &cursor, generation);
    if (result == 0)
        *inode = cursor.key.major;
    return result;
}

struct tree_cost orphan_list_cost(const struct orphan_list *list)
{
    return tree_change_cost(&list->root.tree, 1);
}
